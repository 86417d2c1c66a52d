"""Claim address blocks in etcd, the "registry", when nodes share no multicast link."""

from .client import RegistryClient
from .endpoint import EtcdError
from .etcd import Etcd

__all__ = ["Etcd", "EtcdError", "RegistryClient"]
