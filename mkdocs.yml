site_name: ddhcp
site_description: A highly available, distributed DHCPv4 and DHCPv6 server
docs_dir: docs
site_dir: site
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
theme:
  name: material
  font: false  # nothing is loaded from elsewhere
  features: [navigation.sections, navigation.indexes, content.code.copy, search.suggest, toc.follow]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: teal
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: teal
      toggle: {icon: material/weather-sunny, name: Light}
plugins: [search]
markdown_extensions:
  - admonition
  - attr_list
  - def_list
  - tables
  - toc: {permalink: true}
  - pymdownx.superfences
  - pymdownx.tabbed: {alternate_style: true}
nav:
  - index.md
  - Tutorials:
      - tutorials/pair.md
      - tutorials/mesh.md
  - How-to:
      - Setup:
          - how-to/install.md
          - how-to/setup.md
          - how-to/two-servers.md
          - how-to/containers.md
          - how-to/two-locations.md
          - how-to/mesh.md
          - how-to/mesh-layouts.md
          - how-to/sites.md
          - how-to/vlans.md
          - how-to/relays.md
          - how-to/ipv6.md
          - how-to/change-over.md
          - how-to/appliances.md
          - how-to/classic-swarm.md
          - how-to/sizing.md
      - Operation:
          - how-to/dashboard.md
          - how-to/shared-configuration.md
          - how-to/reservations.md
          - how-to/network-boot.md
          - how-to/automation.md
          - how-to/names.md
          - how-to/metrics.md
          - how-to/alerts.md
          - how-to/troubleshooting.md
          - how-to/backup.md
          - how-to/rotate-key.md
          - how-to/upgrade.md
          - how-to/security.md
  - Reference:
      - reference/configuration.md
      - reference/options.md
      - reference/names.md
      - reference/ddhcpctl.md
      - reference/hooks.md
      - reference/findings.md
      - reference/metrics.md
      - reference/events.md
      - reference/api.md
      - reference/failover.md
      - reference/mesh.md
      - reference/support.md
      - reference/limits.md
      - reference/import-rules.md
      - reference/glossary.md
  - Explanation:
      - explanation/how-it-works.md
      - explanation/comparison.md
      - explanation/performance.md
  - Development:
      - development/index.md
      - explanation/protocol.md
      - explanation/wire-formats.md
      - development/safety.md
      - development/simulator.md
      - development/evaluation.md
