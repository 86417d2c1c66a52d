BEGIN TRANSACTION;
CREATE TABLE block (block_index integer primary key, promised_until real not null);
INSERT INTO "block" VALUES(124,1.79797725583504271508e+09);
CREATE TABLE claim (
        block_index integer primary key, owner_id blob not null, owner blob not null, closed_until real not null
    );
INSERT INTO "claim" VALUES(44,X'02DDC00200010000',X'FE8000000000000000DDC0FFFE020001',1.79797734817605400084e+09);
CREATE TABLE clock (
        only integer primary key check (only = 1), boot_id text not null, wall_minus_boot real not null
    );
INSERT INTO "clock" VALUES(1,'965161bc-25b0-4cf8-999d-5e577bbba3cc',1.79796932052697014804e+09);
CREATE TABLE lease (
        address integer primary key, identity blob not null, chaddr blob not null, state text not null,
        expires_at real not null, hostname blob not null
    , granted_s integer not null default 0, held_until real not null default 0.0);
INSERT INTO "lease" VALUES(167776140,X'010102DDC0040001',X'02DDC004000100000000000000000000','released',1.79797657558716726298e+09,X'',0,0.0);
INSERT INTO "lease" VALUES(167776154,X'010102DDC0040000',X'02DDC004000000000000000000000000','leased',1.79797685304705643651e+09,X'',300,1.79798045304705643651e+09);
CREATE TABLE peer (address blob primary key, node_id blob not null, known_until real not null) without rowid;
INSERT INTO "peer" VALUES(X'FE8000000000000000DDC0FFFE020001',X'02DDC00200010000',1.79797794716243243213e+09);
pragma application_id = 1145325635;
pragma user_version = 4;
COMMIT;
