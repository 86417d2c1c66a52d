"""Format the measurements as docs/development/evaluation.md, and as the summary in the README.

The *lived-in* mesh is the long scenario with all kinds of faults (``lived_in.py``). A *figure* is one named number of a
measurement. A *kind* of swarm is "ours" (ddhcp), "classic" (the C daemon) or "mixed".
"""

from __future__ import annotations

import textwrap
from collections import defaultdict
from collections.abc import Iterable, Sequence
from statistics import median

from ... import __version__
from . import move, projection
from .duplicates import NO_SPLIT, OWNED_BLOCK
from .measurement import COMPARED, TITLES, Measurement, select, values
from .scenarios import RECIPE_PREFIX_LEN

MARK = "<!-- measured: mesh -->"
END = "<!-- end -->"
LISTED_SHARE = 0.03  # of a column's bytes, from which a message type gets its own row
_WIDTH = 120
_Results = Sequence[Measurement]

_AVOIDABLE = (OWNED_BLOCK, NO_SPLIT)  # the causes of duplicates that the nodes could have known
_LIVED_IN = {  # the row title of each figure
    "duplicates": "addresses given to two devices",
    **{cause: f"... {cause}" for cause in _AVOIDABLE},
    "duplicate seconds": "address-seconds with two devices",
    "minutes offline": "time without an address, minutes of all devices",
    "renumbered across a split": "address changes of devices that move across a split",
    "renumbered otherwise": "... of all other connected devices",
    "renumbered on return": "... of devices that return after their lease",
    "long waits": "waits above 10 s",
    "median wait": "median wait, s",
    "longest wait": "longest wait, s",
    "multicasts": "multicasts a second",
    "packets": "packets a second",
    "bytes": "bytes a second between servers",
}
_HEADLINES = ("minutes offline", "long waits", *(figure for figure in _LIVED_IN if "renumbered" in figure), "bytes")
_MOVE = {  # the column title of each figure
    "duplicates": "addresses given to two devices",
    move.FIRST: "address changes: first node",
    move.LATER: "later nodes",
    move.ROLLBACK: "rollback",
    move.EDGE: "from .0 or .255",
}
_WITH_DISKS = "ddhcp, with disks"
_CENTRAL = "one central server (model)"
_EVENTS = (  # scenario, figure, title
    ("life-cycle", "packets", "life cycle packets a second: no clients, no changes"),
    ("renewals", "bytes", "bytes a second while devices only renew"),
    ("renewals-b5", "bytes", "... with `-b 5`"),
    ("lease", "packets", "packets for a lease"),
    ("lease", "bytes", "bytes for a lease"),
    ("lease-b5", "bytes", "... with `-b 5`"),
    ("later-lease-b5", "bytes", "... with `-b 5`, in a block that has its replicas"),
    ("reboot", "multicasts", "multicasts for a reboot"),
    ("reboot", "bytes", "bytes for a reboot"),
    ("death", "multicasts", "multicasts for a death"),
    ("death", "unicasts to the dead", "unicasts to the dead node"),
    ("wave", "bytes", "bytes in a wave of reboots"),
    ("wave", "packets", "... packets"),
    ("wave", "renumbered", "... renumbered devices"),
    ("island", "duplicates", "newcomers that get an address in use during a split"),
    ("island", "bytes", "bytes in the five minutes after that split"),
    ("common-boot", "median wait", "median wait when all nodes boot at once, s"),
    ("common-boot", "longest wait", "... longest wait, s"),
)
_BY_TYPE = {  # the column title of each scenario in the table of bytes by message type
    "lived-in": "lived-in, a second",
    "renewals": "renewals, a second",
    "lease": "a lease",
    "reboot": "a reboot",
    "wave": "a wave",
}

_PAGE = """\
# Evaluation

[Simulated](simulator.md) meshes of ddhcp {version}, of classic nodes, and of half of each ("mixed"). Classic nodes are
a model of the C daemon; the others run the daemon's core, without management messages.
`make evaluation` writes this page, and no figure depends on the machine. `bench/RESULTS.md` has the counts of
real daemons, and larger simulated meshes.

Nodes have the [mesh guide's](../how-to/mesh.md) flags (`-b 2 -t 15`), leases of 300 s and {clients} devices each.
Unless stated, nodes are diskless, and the pool is the power of two nearest to four times the devices and spare leases.
Traffic is that between all nodes, in Ethernet frames. A multicast counts once, although every radio repeats it.
Cells give the median of {seeds}, and in brackets the worst, if that differs.
Meshes of ddhcp alone have a key, as after `ddhcp init --mesh`.

## A lived-in mesh

{extent} In three hours:

* Half of the devices roam or are replaced, every 15 minutes on average.
* Each node reboots, one in four by a crash. A tenth die, and a quarter lose power for 30 minutes.
* A quarter are not heard by one other node for 20 minutes.
* Four islands last 1, 5, 25 and 120 minutes. Devices also roam to and from them.

A wait lasts from connecting, or from losing the address, until the ACK. A device whose lease still runs has an address
while it waits. Address changes are events, so one device may count several times.
The two rows below "addresses given to two devices" count the avoidable duplicates. The others arose across a
split, in a block that was unused or that a reboot made look unused. Other seeds can give a higher worst count.

### In the recipe's pool

The recipe's nodes have disks.
The central server is a model that never fails, forgets no device, and is out of reach only from islands. An island's
devices need their addresses only to reach each other, or an uplink on that island. The devices' own DHCP packets,
which cross the mesh to a central server, are not counted.

{recipe}

### In a tight pool

The pool is a {tight}. Loss strikes multicasts and unicasts alike.
In the column "routers", each node sets its clock forward, by an hour or by 200 days, 10 to 30 minutes after a boot.

{lived_in}

![The mean wait against loss](../images/evaluation-latency.svg)

## The move from classic nodes

The same mesh begins with classic nodes in the recipe's pool. One node is [replaced](../how-to/classic-swarm.md) every
{step_s:.0f} s. Halfway, the first is rolled back, and at the end replaced again. Devices roam; nothing else fails.

{move}

## Single events

No packet is lost, and the meshes are young. A node that keeps the addresses of absent devices costs
several times as much for a reboot, also in the projection below.

* A lease: all traffic of the three minutes in which the devices arrive, divided by their number.
* A reboot or death: what the node sends, and what the others send more than without the event, in 2 or 20 minutes.
  Periodic messages shift, which adds or removes a few.
* A wave: all nodes reboot within three minutes, with 5.5 devices each and leases of 60 s. Five minutes are counted.
* A split: a quarter of the nodes are cut off in a /17. After 20 minutes, 40 newcomers arrive on both sides.

{events}

![Life cycle packets a second against the number of nodes](../images/evaluation-idle.svg)

## Where ddhcp's bytes go

These are means for the smallest mesh and loss. Classic nodes neither replicate leases (SYNC) nor keep a directory of
roaming devices (LOOKUP, LOCATE, FOUND). Each lease has two copies, which are acknowledged.
A block's first lease costs more, because three nodes form its replica set and compare their records.

{by_type}

## A projection to 1,000 nodes

Renewals are scaled from the largest mesh above. A reboot's cost goes on growing as from the smallest to the largest.
New devices, roaming and faults are not included.

{projected}
"""


def page(results: _Results, campaigns: Sequence[str]) -> str:
    """Return the page. ``campaigns``: the lines about simulations with random faults."""
    text = _PAGE.format(
        version=_version(results),
        clients=results[0].run.clients,
        extent=_extent(results),
        seeds=_seeds(results),
        recipe=_lived_in_table(_recipe_columns(results)),
        tight=_tight_pool(results),
        lived_in=_lived_in_table(_all_columns(results)),
        step_s=move.STEP_S,
        move=_move_table(results),
        events=_events_table(results),
        by_type=_types_table(results),
        projected=_projection_table(results),
    )
    return "\n".join([text, *campaigns]).rstrip() + "\n"


def fill_readme(text: str, results: _Results) -> str:
    """Replace the README's marked section on meshes, if it has one."""
    before, _, rest = text.partition(MARK)
    if END not in rest:
        return text
    central = select(results, "central")
    columns = {"ddhcp": select(results, "disks"), "ddhcpd": select(results, "recipe", kind="classic")}
    columns[_CENTRAL] = central
    rows = [[_LIVED_IN[figure], *(_cell(values(runs, figure)) for runs in columns.values())] for figure in _HEADLINES]
    rows.append(["runs that gave an address to two devices", *map(_runs_with_duplicate, columns.values())])
    # The pool's size does not matter to the central server.
    tight = [select(results, "disks-tight"), select(results, "lived-in", kind="classic", loss=0.0), central]
    rows.append([f"... with only a {_tight_pool(results)} to lease from", *map(_runs_with_duplicate, tight)])
    mixed = _runs_with_duplicate(select(results, "recipe", kind="mixed"))
    note = (
        f"This is a [simulation](docs/development/evaluation.md) of ddhcp {_version(results)} through three hours of "
        f"reboots, power cuts and splits. {_extent(results)} As in the mesh guide, they lease from a "
        f"/{RECIPE_PREFIX_LEN}, and ddhcp's nodes have disks. ddhcpd is a model of Freifunk's C daemon. "
        "The central server never fails; it changes no address because it serves nobody beyond a split. "
        "Bytes leave out the dashboard and the shared configuration. "
        f"Cells give the median of {_seeds(results)}, and in brackets the worst. "
        f"In a diskless mesh that is half ddhcp and half ddhcpd, {mixed} runs gave an address to two devices."
    )
    table = _table(["a mesh", *columns], rows)
    return "\n\n".join([before + MARK, table, textwrap.fill(note, _WIDTH), END + rest.partition(END)[2]])


def _version(results: _Results) -> str:
    return f"{__version__} (commit {', '.join(sorted({each.commit for each in results}))})"


def _tight_pool(results: _Results) -> str:
    return f"/{select(results, 'lived-in')[0].run.setup().pool_prefix_len}"


def _recipe_columns(results: _Results) -> dict[str, list[Measurement]]:
    """Return the runs in the recipe's pool by the title of their column."""
    columns = {_WITH_DISKS: select(results, "disks")}
    columns |= {title: select(results, "recipe", kind=kind) for kind, title in TITLES.items()}
    columns[_CENTRAL] = select(results, "central")
    return {title: runs for title, runs in columns.items() if runs}


def _losses(results: _Results) -> list[float]:
    return sorted({each.run.loss for each in results})


def _extent(results: _Results) -> str:
    """Return the sentence that states the size of the lived-in mesh."""
    setup = select(results, "lived-in")[0].run.setup()
    devices = median(values(select(results, "lived-in"), "devices"))
    return f"{setup.nodes} nodes serve {setup.clients} devices at a time, and about {round(devices, -1):.0f} in all."


def _seeds(results: _Results) -> str:
    seeds = {each.run.seed for each in results}
    return f"{len(seeds)} seeds ({min(seeds)} to {max(seeds)})"


def _all_columns(results: _Results) -> dict[str, list[Measurement]]:
    """Return the runs in the tight pool by the title of their column."""
    columns = {_WITH_DISKS: select(results, "disks-tight")}
    for loss in _losses(results):
        suffix = f", {loss:.0%} loss" if loss else ""
        for kind, title in TITLES.items():
            columns[title + suffix] = select(results, "lived-in", kind=kind, loss=loss)
    columns["ddhcp, routers"] = select(results, "routers")
    return {title: runs for title, runs in columns.items() if runs}


def _lived_in_table(columns: dict[str, list[Measurement]]) -> str:
    rows = [[title, *(_cell(values(runs, figure)) for runs in columns.values())] for figure, title in _LIVED_IN.items()]
    return _table(["", *columns], [["runs with a duplicate", *map(_runs_with_duplicate, columns.values())], *rows])


def _runs_with_duplicate(runs: _Results) -> str:
    counts = values(runs, "duplicates")
    return f"{sum(map(bool, counts))} of {len(counts)}"


def _move_table(results: _Results) -> str:
    runs = select(results, "move")
    each = ["a move", *(_cell(values(runs, figure)) for figure in _MOVE)]
    together = [f"all {len(runs)} together", *(_number(sum(values(runs, figure))) for figure in _MOVE)]
    return _table(["", *_MOVE.values()], [each, together])


def _events_table(results: _Results) -> str:
    rows = []
    for scenario, figure, title in _EVENTS:
        sizes = sorted({each.run.nodes for each in select(results, scenario)})
        row = [title, " / ".join(map(_number, sizes))]
        for kind in COMPARED:
            by_size = [values(select(results, scenario, kind=kind, nodes=nodes), figure) for nodes in sizes]
            row.append(" / ".join(map(_cell, by_size)))
        rows.append(row)
    return _table(["", "nodes", *(TITLES[kind] for kind in COMPARED)], rows)


def _bytes_by_type(results: _Results, scenario: str) -> defaultdict[str, float]:
    """Return the mean bytes of each message type, for the smallest mesh of ddhcp nodes and the lowest loss."""
    runs = select(results, scenario, kind="ours")
    nodes, loss = min(((result.run.nodes, result.run.loss) for result in runs), default=(0, 0.0))
    runs = select(runs, scenario, nodes=nodes, loss=loss)
    means = defaultdict[str, float](float)
    for result in runs:
        for figure, value in result.figures.items():
            if figure.startswith("bytes of "):
                means[figure.removeprefix("bytes of ")] += value / len(runs)
    return means


def _types_table(results: _Results) -> str:
    """Format the bytes by message type. Types below ``LISTED_SHARE`` in every column are summed as "others"."""
    columns = [_bytes_by_type(results, scenario) for scenario in _BY_TYPE]
    listed = [name for column in columns for name in column if column[name] > LISTED_SHARE * sum(column.values())]
    rows = [[name, *(_number(column[name]) for column in columns)] for name in dict.fromkeys(listed)]
    others = [sum(value for name, value in column.items() if name not in listed) for column in columns]
    return _table(["bytes", *_BY_TYPE.values()], [*rows, ["others", *map(_number, others)]])


def _projection_table(results: _Results) -> str:
    rows = []
    for figure in ("multicasts", "bytes"):
        for kind in COMPARED:
            if select(results, "reboot", kind=kind):
                renewals = projection.renewals_per_s(results, kind, figure)
                reboots = projection.reboots_per_s(results, kind, figure)
                rows.append([f"{figure}, {TITLES[kind]}", *map(_number, (renewals, reboots, renewals + reboots))])
    return _table(["a second", "devices only renew", "each node reboots daily", "together"], rows)


def _table(heading: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    return "\n".join(f"| {' | '.join(row)} |" for row in (heading, ["---"] * len(heading), *rows))


def _cell(figures: Sequence[float]) -> str:
    """Format the median and the worst of several runs. The median alone would hide a duplicate in one of them."""
    if not figures:
        return "not measured"
    middle = _number(median(figures))
    worst = _number(max(figures))
    return middle if middle == worst else f"{middle} ({worst})"


def _number(value: float) -> str:
    return f"{value:,.0f}" if abs(value) >= 10 else f"{value:.2g}"
