BEGIN TRANSACTION;
CREATE TABLE block (block_index integer primary key, promised_until real not null);
INSERT INTO "block" VALUES(124,1798165467.26161);
INSERT INTO "block" VALUES(125,1798164927.26161);
CREATE TABLE claim (
        block_index integer primary key, owner_id blob not null, owner blob not null, closed_until real not null
    );
INSERT INTO "claim" VALUES(44,X'02DDC00200010000',X'FE8000000000000000DDC0FFFE020001',1798165567.26161);
CREATE TABLE clock (
        only integer primary key check (only = 1), boot_id text not null, wall_minus_boot real not null
    );
INSERT INTO "clock" VALUES(1,'9296dd53-a00b-45a0-833d-132984c04612',1.79816436471469092372e+09);
CREATE TABLE host (
        mac blob primary key, address integer, name blob not null, version integer not null, author blob not null,
        is_removed integer not null
    ) without rowid;
INSERT INTO "host" VALUES(X'020000000011',167772177,X'7072696E746572',1,X'02DDC00200010000',0);
INSERT INTO "host" VALUES(X'020000000012',NULL,X'70686F6E65',2,X'02DDC00200010000',0);
INSERT INTO "host" VALUES(X'020000000013',NULL,X'',3,X'02DDC00200010000',1);
CREATE TABLE lease (
        address integer primary key, identity blob not null, chaddr blob not null, state text not null,
        expires_at real not null, hostname blob not null
    , granted_s integer not null default 0, held_until real not null default 0.0);
INSERT INTO "lease" VALUES(167776129,X'0101020000000001',X'02000000000100000000000000000000','leased',1798165167.26161,X'6C6170746F70',300,1798168767.26161);
INSERT INTO "lease" VALUES(167776130,X'0101020000000002',X'02000000000200000000000000000000','released',1798165167.26161,X'',0,0.0);
INSERT INTO "lease" VALUES(167776131,X'0101020000000003',X'02000000000300000000000000000000','expired',1798165167.26161,X'',0,0.0);
INSERT INTO "lease" VALUES(167776132,X'0101020000000004',X'02000000000400000000000000000000','kept',1798165167.26161,X'',0,0.0);
INSERT INTO "lease" VALUES(167776133,X'0101020000000005',X'02000000000500000000000000000000','declined',1798165167.26161,X'',0,0.0);
CREATE TABLE past (
        address integer not null, mac blob not null, began_at real not null, heard_at real not null, ended_at real
    );
INSERT INTO "past" VALUES(167776129,X'020000000009',1798100000.0,1798100000.0,1798100300.0);
INSERT INTO "past" VALUES(167776129,X'020000000001',1798160000.0,1798160000.0,NULL);
CREATE TABLE peer (address blob primary key, node_id blob not null, known_until real not null) without rowid;
INSERT INTO "peer" VALUES(X'FE8000000000000000DDC0FFFE020001',X'02DDC00200010000',1798165767.26161);
CREATE TABLE pool (
        only integer primary key check (only = 1), prefix integer not null, prefix_len integer not null,
        block_size integer not null
    );
INSERT INTO "pool" VALUES(1,167772160,16,32);
CREATE INDEX past_of_address on past (address, began_at);
CREATE INDEX past_of_mac on past (mac, began_at);
CREATE INDEX past_by_age on past (heard_at);
pragma application_id = 1145325635;
pragma user_version = 6;
COMMIT;
