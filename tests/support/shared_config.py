"""A configuration manager for nodes that run without a daemon."""

from collections.abc import Callable
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

from ddhcp.core import Node, NodeConfig
from ddhcp.core import events as e
from ddhcp.daemon.core_config import node_config
from ddhcp.daemon.shared_config.manager import ConfigManager, Runtime
from ddhcp.daemon.shared_config.storage import ConfigFile
from ddhcp.settings import Settings, failover
from ddhcp.testbed.virtual.host import run_inline


def unstarted_manager(network: str = "10.0.0.0/20", store: Path | None = None) -> ConfigManager:
    return ConfigManager(Settings(), ConfigFile(store), lambda settings: node_config(settings, IPv4Network(network)))


def config_manager(node: Node, feed: Callable[[e.Event], None], store: Path | None = None) -> ConfigManager:
    """Return a manager without threads, whose changes replace the DHCP policy of ``node``."""

    def activate(settings: Settings, new: NodeConfig) -> None:
        config = replace(node.config, policy=new.policy, options=new.options, lease_time_s=new.lease_time_s)
        if any(map(settings.is_given, failover.SETTINGS)):
            config = replace(config, lead_time_s=new.lead_time_s, peer_down_after_s=new.peer_down_after_s)
        feed(e.Reconfigure(config))

    view = node.view()
    manager = unstarted_manager(str(IPv4Network((view.prefix, view.prefix_len))), store)
    manager.start(Runtime(node, run_inline, activate, lambda *_: None))
    return manager
