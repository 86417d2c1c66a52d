BEGIN TRANSACTION;
CREATE TABLE block (first_address integer primary key, promised_until real not null);
INSERT INTO "block" VALUES(167776128,1.79823150091781663894e+09);
CREATE TABLE claim (
        first_address integer primary key, owner_id blob not null, owner blob not null, closed_until real not null
    );
INSERT INTO "claim" VALUES(167773568,X'02DDC00200010000',X'FE8000000000000000DDC0FFFE020001',1.79823150091781663894e+09);
CREATE TABLE clock (
        only integer primary key check (only = 1), boot_id text not null, wall_minus_boot real not null
    );
INSERT INTO "clock" VALUES(1,'726cb3c9-175f-4c0a-89a5-6778f6167cc7',1.79823061533897066112e+09);
CREATE TABLE host (
        mac blob primary key, address integer, name blob not null, version integer not null, author blob not null,
        is_removed integer not null
    ) without rowid;
CREATE TABLE lease (
        address integer primary key, identity blob not null, chaddr blob not null, state text not null,
        expires_at real not null, hostname blob not null
    , granted_s integer not null default 0, held_until real not null default 0.0, generation integer not null default 0, allocator blob not null default x'', term_s integer not null default 0, is_pending integer not null default 0, has_agreed integer not null default 0, relay_info blob not null default x'', fqdn_flags integer not null default -1);
INSERT INTO "lease" VALUES(167776129,X'0101020000000001',X'02000000000100000000000000000000','leased',1.79823110091781663893e+09,X'6C6170746F70',300,1.79823470091781663889e+09,4,X'FE8000000000000000DDC0FFFE020001',300,1,0,X'01027037',1);
INSERT INTO "lease" VALUES(167776130,X'0101020000000002',X'02000000000200000000000000000000','expired',1.79823079591781663892e+09,X'',0,0.0,2,X'',0,0,1,X'',-1);
CREATE TABLE node (
        only integer primary key check (only = 1), address blob not null, node_id blob not null,
        sequence integer not null, has_partner integer not null
    );
INSERT INTO "node" VALUES(1,X'FE8000000000000000DDC0FFFE020000',X'02DDC00200000000',41,1);
CREATE TABLE past (
        address integer not null, mac blob not null, began_at real not null, heard_at real not null, ended_at real
    );
CREATE TABLE peer (address blob primary key, node_id blob not null, known_until real not null, name blob not null default x'', partner_address integer not null default 0, is_down integer not null default 0) without rowid;
INSERT INTO "peer" VALUES(X'FE8000000000000000DDC0FFFE020001',X'02DDC00200010000',1.79823170091781663892e+09,X'676172616765',167772163,1);
CREATE TABLE pool (
        only integer primary key check (only = 1), prefix integer not null, prefix_len integer not null,
        block_size integer not null
    );
INSERT INTO "pool" VALUES(1,167772160,16,32);
CREATE TABLE replica_member (
        first_address integer not null, position integer not null, node blob not null, rank integer not null,
        state integer not null, lost_at real, is_covered integer not null, primary key (first_address, position)
    ) without rowid;
INSERT INTO "replica_member" VALUES(167776128,0,X'',0,1,NULL,0);
INSERT INTO "replica_member" VALUES(167776128,1,X'FE8000000000000000DDC0FFFE020001',1,2,1.79823079091781663895e+09,1);
CREATE TABLE replica_set (first_address integer primary key, epoch integer not null, founder blob not null);
INSERT INTO "replica_set" VALUES(167776128,7,X'FE8000000000000000DDC0FFFE020000');
CREATE INDEX past_of_address on past (address, began_at);
CREATE INDEX past_of_mac on past (mac, began_at);
CREATE INDEX past_by_age on past (heard_at);
pragma application_id = 1145325635;
pragma user_version = 7;
COMMIT;
