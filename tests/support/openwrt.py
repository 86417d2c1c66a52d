"""Run the scripts of the OpenWrt package, with stubs of OpenWrt's and Gluon's libraries."""

import os
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RECIPE = ROOT / "packaging" / "openwrt"
FILES = RECIPE / "files"

# Stubs of /lib/functions.sh and /lib/functions/procd.sh. As on OpenWrt, the UCI file is sourced as a shell script.
# The chosen procd parameter is printed, one word per line.
OPENWRT = r"""
config() { section=${2:-unnamed$((count += 1))}; sections="$sections $1=$section"; }
option() { eval "value_${section}_$1=\$2"; }
config_load() { [ "$1" = ddhcpd ] && . "$CONFIG"; }
config_get() { eval "$1=\${value_$2_$3:-\$4}"; }
config_get_bool() { config_get "$@"; }
config_foreach() { for each in $sections; do [ "${each%%=*}" != "$2" ] || "$1" "${each#*=}"; done; }
procd_append_param() { [ "$1" != "$PARAMETER" ] || { shift; printf '%s\n' "$@"; }; }
procd_set_param() { procd_append_param "$@"; }
procd_open_instance() { :; }
procd_close_instance() { :; }
. "$SERVICE"
start_service
"""

# Stubs of gluon.site, in which every path exists and is called with its default, and of simple-uci.
GLUON = """
local function wrap(value)
    return setmetatable({}, {
        __index = function(_, key) return wrap((value or {})[key]) end,
        __call = function(_, default) if value == nil then return default end return value end,
    })
end
local uci, files, kinds = {}, {ddhcpd = {settings = before}, firewall = {}}, {settings = 'ddhcpd'}
function uci:get(file, name, option) return (files[file][name] or {})[option] end
function uci:get_bool(...) return self:get(...) == '1' end
function uci:set(file, name, key, value) files[file][name][key] = ({[true] = '1', [false] = '0'})[value] or value end
function uci:delete(file, name, key) if key then self:set(file, name, key) else files[file][name] = nil end end
function uci:section(file, kind, name, values)
    files[file][name], kinds[name] = files[file][name] or {}, kind
    for option, value in pairs(values) do self:set(file, name, option, value) end
end
function uci:save(file)
    print('#' .. file)
    for name, options in pairs(files[file]) do
        print(("config %s '%s'"):format(kinds[name], name))
        for option, value in pairs(options) do print(("option %s '%s'"):format(option, value)) end
    end
end
package.loaded['simple-uci'] = {cursor = function() return uci end}
for _, each in ipairs(earlier) do
    package.loaded['gluon.site'] = wrap(each)
    dofile(script)
end
package.loaded['gluon.site'] = wrap(site)
"""


def started(configuration: str, directory: Path, parameter: str = "command") -> list[str]:
    """Return a parameter that the service passes to procd; empty if it starts nothing."""
    path = directory / "ddhcpd"
    path.write_text(configuration)
    environment = {
        "PATH": os.environ["PATH"],
        "CONFIG": str(path),
        "PARAMETER": parameter,
        "SERVICE": str(FILES / "ddhcpd.init"),
    }
    command = ["busybox", "sh", "-e", "-c", f"sections= count=0\n{OPENWRT}"]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout.splitlines()


def lua(prelude: str, script: str) -> str:
    command = ["lua5.1", "-e", prelude, str(FILES / "gluon" / script)]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def configure_gluon(site: str, before: str = "", earlier: tuple[str, ...] = ()) -> dict[str, str]:
    """Return the UCI files that the upgrade script saves, by name. The arguments are the contents of Lua tables.

    ``earlier``: the sites that the node has had.
    """
    sites = ", ".join(f"{{{each}}}" for each in earlier)
    values = f"site, before, earlier, script = {{{site}}}, {{{before}}}, {{{sites}}}, '{FILES}/gluon/upgrade.lua'"
    saved = lua(f"{values}\n{GLUON}", "upgrade.lua")
    return dict(file.split("\n", 1) for file in saved.split("#")[1:])


def ebtables_rules() -> list[str]:
    """Return the rules that the package adds to Gluon's."""
    return lua("rule = print", "ebtables.lua").splitlines()


def firewall_rules(saved: str) -> list[dict[str, str]]:
    """Return the options of each rule in a saved UCI file."""
    return [dict(re.findall(r"option (\w+) '(.*)'", rule)) for rule in saved.split("config rule")[1:]]
