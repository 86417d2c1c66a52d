# The OpenWrt package of this checkout, pure Python for all architectures. docs/how-to/openwrt.md says how to build it.
include $(TOPDIR)/rules.mk

PKG_NAME:=ddhcp
PKG_RELEASE:=1

# In a copy for another feed, source.mk sets PKG_VERSION, PKG_SOURCE, PKG_SOURCE_URL, PKG_HASH and PKG_MAINTAINER.
-include $(CURDIR)/source.mk
ifndef PKG_SOURCE
CHECKOUT:=$(realpath $(CURDIR)/../..)
PKG_VERSION:=$(shell sed -n 's/^version = "\(.*\)"/\1/p' $(CHECKOUT)/pyproject.toml)
endif

PKG_LICENSE:=Apache-2.0
PKG_LICENSE_FILES:=LICENSE
PKG_BUILD_DEPENDS:=python3/host
PYTHON3_PKG_BUILD:=0

include $(INCLUDE_DIR)/package.mk
include $(TOPDIR)/feeds/packages/lang/python/python3-package.mk

define Package/ddhcp
  SECTION:=net
  CATEGORY:=Network
  TITLE:=Distributed DHCP server
  DEPENDS:=+python3-light +python3-codecs +python3-ctypes +python3-logging +python3-sqlite3 +python3-urllib
  PROVIDES:=ddhcpd ffgraz-ddhcpd
  CONFLICTS:=ddhcpd ffgraz-ddhcpd
  PKGARCH:=all
endef

define Package/ddhcp/description
  A highly available, distributed DHCP server: nodes share one address pool, and a roaming client keeps its
  address. Replaces ddhcpd and reads its configuration file.
endef

define Package/ddhcp/conffiles
/etc/config/ddhcpd
/etc/ddhcpd.hook
/etc/ddhcpd.shared
endef

# Omitted to save flash: the dashboard, installer, importer, planner, simulator and testbed.
# `ddhcp init` and `ddhcp join` would set up a second server beside the one that procd runs.
LEFT_OUT:=daemon/http/static install.py migrate plan setup sim testbed

ifndef PKG_SOURCE
define Build/Prepare
	$(INSTALL_DIR) $(PKG_BUILD_DIR)
	$(CP) $(CHECKOUT)/src $(CHECKOUT)/LICENSE $(PKG_BUILD_DIR)
endef
endif

define Build/Configure
endef

define Build/Compile
	$(INSTALL_DIR) $(PKG_INSTALL_DIR)$(PYTHON3_PKG_DIR)
	$(CP) $(PKG_BUILD_DIR)/src/ddhcp $(PKG_INSTALL_DIR)$(PYTHON3_PKG_DIR)
	cd $(PKG_INSTALL_DIR)$(PYTHON3_PKG_DIR)/ddhcp && rm -rf $(LEFT_OUT) && $(FIND) . -name __pycache__ -prune -exec rm -rf {} +
endef

# Py3Package deletes empty directories, hence the README. Only Gluon reads the last five files.
define Py3Package/ddhcp/install
	$(INSTALL_DIR) $(1)/usr/bin $(1)/usr/sbin $(1)/etc/config $(1)/etc/init.d $(1)/etc/ddhcpd.d
	$(INSTALL_BIN) ./files/launcher $(1)/usr/bin/ddhcp
	$(LN) ddhcp $(1)/usr/bin/ddhcpctl
	$(LN) ../bin/ddhcp $(1)/usr/sbin/ddhcpd
	$(LN) ../bin/ddhcp $(1)/usr/sbin/ddhcpdctl
	$(INSTALL_BIN) ./files/ddhcpd.init $(1)/etc/init.d/ddhcpd
	$(INSTALL_BIN) ./files/ddhcpd.hook $(1)/etc/ddhcpd.hook
	$(INSTALL_DATA) ./files/hooks.README $(1)/etc/ddhcpd.d/README
	$(INSTALL_CONF) ./files/ddhcpd.config $(1)/etc/config/ddhcpd
	$(INSTALL_DIR) $(addprefix $(1)/lib/gluon/,ebtables upgrade reload.d) $(addprefix $(1)/usr/lib/autoupdater/,download.d abort.d)
	$(INSTALL_DATA) ./files/gluon/ebtables.lua $(1)/lib/gluon/ebtables/110-mcast-allow-ddhcp
	$(INSTALL_BIN) ./files/gluon/upgrade.lua $(1)/lib/gluon/upgrade/500-ddhcp
	$(INSTALL_BIN) ./files/gluon/service $(1)/lib/gluon/reload.d/770-ddhcp
	$(INSTALL_BIN) ./files/gluon/service $(1)/usr/lib/autoupdater/download.d/50ddhcp
	$(INSTALL_BIN) ./files/gluon/service $(1)/usr/lib/autoupdater/abort.d/50ddhcp
endef

$(eval $(call Py3Package,ddhcp))
$(eval $(call BuildPackage,ddhcp))
$(eval $(call BuildPackage,ddhcp-src))
