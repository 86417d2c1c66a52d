"""The database schema, as a sequence of migrations.

The tables hold the following; ``core/records.py`` explains their columns.

* ``lease``: the latest binding of each address. ``past``: the lease history, but for the periods that
  are still in their leases' rows, which the view ``running`` shows.
* ``block``: the address blocks that this node owns. ``claim``: those of other nodes.
* ``replica_set``, ``replica_member``: which nodes store each block's leases.
* ``node``, ``peer``, ``peer_terms``: what this node must remember about itself and about other nodes.
* ``host``: reservations of earlier versions, which the daemon moves to the shared configuration.
* ``pool``: the prefix and block size. ``clock``: the offset between the file's times and the time since boot.
"""

APPLICATION_ID = 0x44444843  # "DDHC" in the file header distinguishes our databases from other programs'
# Entry n migrates format n to format n + 1. Released entries never change.
MIGRATIONS = (
    """
    create table block (block_index integer primary key, promised_until real not null);
    create table lease (
        address integer primary key, identity blob not null, chaddr blob not null, state text not null,
        expires_at real not null, hostname blob not null
    );
    create table clock (
        only integer primary key check (only = 1), boot_id text not null, wall_minus_boot real not null
    );
    """,
    """
    alter table lease add column granted_s integer not null default 0;
    alter table lease add column held_until real not null default 0.0;
    """,
    """
    create table claim (
        block_index integer primary key, owner_id blob not null, owner blob not null, closed_until real not null
    );
    """,
    """
    create table peer (address blob primary key, node_id blob not null, known_until real not null) without rowid;
    """,
    """
    create table host (
        mac blob primary key, address integer, name blob not null, version integer not null, author blob not null,
        is_removed integer not null
    ) without rowid;
    create table past (
        address integer not null, mac blob not null, began_at real not null, heard_at real not null, ended_at real
    );
    create index past_of_address on past (address, began_at);
    create index past_of_mac on past (mac, began_at);
    create index past_by_age on past (heard_at);
    """,
    """
    create table pool (
        only integer primary key check (only = 1), prefix integer not null, prefix_len integer not null,
        block_size integer not null
    );
    """,
    """
    alter table lease add column generation integer not null default 0;
    alter table lease add column allocator blob not null default x'';
    alter table lease add column term_s integer not null default 0;
    alter table lease add column is_pending integer not null default 0;
    alter table lease add column has_agreed integer not null default 0;
    alter table lease add column relay_info blob not null default x'';
    alter table lease add column fqdn_flags integer not null default -1;
    alter table peer add column name blob not null default x'';
    alter table peer add column partner_address integer not null default 0;
    alter table peer add column is_down integer not null default 0;
    delete from pool where typeof(prefix) != 'integer' or prefix not between 16777216 and 4294967295
        or block_size not in (1, 2, 4, 8, 16, 32, 64, 128);
    alter table block rename column block_index to first_address;
    alter table claim rename column block_index to first_address;
    update or replace block set first_address = (select prefix + first_address * block_size from pool)
        where first_address between 0 and 16777215 and exists (select 1 from pool);
    update or replace claim set first_address = (select prefix + first_address * block_size from pool)
        where first_address between 0 and 16777215 and exists (select 1 from pool);
    create table replica_set (first_address integer primary key, epoch integer not null, founder blob not null);
    create table replica_member (
        first_address integer not null, position integer not null, node blob not null, rank integer not null,
        state integer not null, lost_at real, is_covered integer not null, primary key (first_address, position)
    ) without rowid;
    create table node (
        only integer primary key check (only = 1), address blob not null, node_id blob not null,
        sequence integer not null, has_partner integer not null
    );
    """,
    """
    alter table past add column hostname blob not null default x'';
    alter table past add column circuit_id blob not null default x'';
    alter table past add column remote_id blob not null default x'';
    alter table past add column node blob not null default x'';
    alter table peer add column locator blob not null default x'';
    alter table peer add column capabilities integer not null default 0;
    alter table peer add column silent_s real not null default 0.0;
    alter table peer add column sequence integer not null default 0;
    alter table peer add column has_resigned integer not null default 0;
    alter table peer add column protected_until real;
    alter table peer add column retired_at real;
    alter table replica_member add column is_cleared integer not null default 0;
    alter table node add column link_address blob not null default x'';
    alter table node add column alive_at real;
    alter table node add column has_resigned integer not null default 0;
    """,
    "",  # the tables stay, and migrations/wide_slots.py rewrites their rows
    """
    alter table lease add column stamp integer not null default -1;
    alter table lease add column peer_stamps blob not null default x'';
    alter table peer add column served_until real;
    alter table peer add column takeover_rank integer not null default 0;
    alter table node add column forgotten_until real;
    """,
    """
    alter table node add column ledger blob not null default x'';
    alter table node add column ledger_at real not null default 0.0;
    """,
)
_PERIOD_FIELDS = {
    "mac": "blob", "began_at": "real", "heard_at": "real", "ended_at": "real", "hostname": "blob", "circuit_id": "blob",
    "remote_id": "blob", "node": "blob", "is_recent": "integer",
}  # fmt: skip
# The columns of a lease's row for its period: those of ``past``, and whether this boot has begun the period.
PERIOD_COLUMNS = tuple(f"period_{name}" for name in _PERIOD_FIELDS)
RUNNING_PERIODS = f"""
{"".join(f"alter table lease add column period_{name} {kind};" for name, kind in _PERIOD_FIELDS.items())}
create view running (address, {", ".join(_PERIOD_FIELDS)}) as
    select address, {", ".join(PERIOD_COLUMNS)} from lease where period_mac is not null
"""
# The first write to this table creates it.
PEER_TERMS = "create table if not exists peer_terms (address blob primary key, terms blob not null) without rowid"
