BEGIN TRANSACTION;
CREATE TABLE block (first_address integer primary key, promised_until real not null);
INSERT INTO "block" VALUES(167772296,1800008935.163);
CREATE TABLE claim (
        first_address integer primary key, owner_id blob not null, owner blob not null, closed_until real not null
    );
INSERT INTO "claim" VALUES(167772288,X'0200000001010000',X'FE800000000000000000000000000002',6094968898.5010061);
CREATE TABLE clock (
        only integer primary key check (only = 1), boot_id text not null, wall_minus_boot real not null
    );
INSERT INTO "clock" VALUES(1,'1615.16',1800001615.16);
CREATE TABLE host (
        mac blob primary key, address integer, name blob not null, version integer not null, author blob not null,
        is_removed integer not null
    ) without rowid;
CREATE TABLE lease (
        address integer primary key, identity blob not null, chaddr blob not null, state text not null,
        expires_at real not null, hostname blob not null
    , granted_s integer not null default 0, held_until real not null default 0.0, generation integer not null default 0, allocator blob not null default x'', term_s integer not null default 0, is_pending integer not null default 0, has_agreed integer not null default 0, relay_info blob not null default x'', fqdn_flags integer not null default -1, stamp integer not null default -1, peer_stamps blob not null default x'');
INSERT INTO "lease" VALUES(167772293,X'0101020000000002',X'02000000000200000000000000000000','released',1800001332.0530021,X'76697369746F72',0,0.0,4,X'FE800000000000000000000000000002',0,0,0,X'',-1,0,X'');
INSERT INTO "lease" VALUES(167772294,X'0101020000000003',X'02000000000300000000000000000000','leased',1800005265.1810012,X'70686F6E65',3600,1800005265.1810012,2,X'FE800000000000000000000000000002',3600,0,0,X'',-1,0,X'EF2B7284DCB36AB5');
INSERT INTO "lease" VALUES(167772298,X'0101020000000004',X'02000000000400000000000000000000','released',1800001766.2170022,X'6775657374',0,0.0,4,X'',3600,0,0,X'',-1,3503526220,X'');
INSERT INTO "lease" VALUES(167772302,X'0101020000000001',X'02000000000100000000000000000000','leased',1800005265.16,X'6C6170746F70',3600,1800005265.16,2,X'',3600,0,0,X'',-1,3503526219,X'');
CREATE TABLE node (
        only integer primary key check (only = 1), address blob not null, node_id blob not null,
        sequence integer not null, has_partner integer not null
    , link_address blob not null default x'', alive_at real, has_resigned integer not null default 0, forgotten_until real, ledger blob not null default x'', ledger_at real not null default 0.0);
INSERT INTO "node" VALUES(1,X'FE800000000000000000000000000001',X'0200000001000000',13,1,X'',1800001829.2270021,1,NULL,X'780163606060627866A92DF78A3DFB5F030332606460F8FF0122804E83446162C85A2860B3A3E8D56060726160E01340118470D004812ADDB1A964C61004AA74C510049A09F4279A99404126208A005968B87DE5C7F7771E72A3050E93003C00600101A341BA60ECE2D4A2B2D422439010B98011163D4003066B200D6EA701E3120C80110DA101B09C2753',1800001635.16);
CREATE TABLE past (
        address integer not null, mac blob not null, began_at real not null, heard_at real not null, ended_at real
    , hostname blob not null default x'', circuit_id blob not null default x'', remote_id blob not null default x'', node blob not null default x'');
CREATE TABLE peer (address blob primary key, node_id blob not null, known_until real not null, name blob not null default x'', partner_address integer not null default 0, is_down integer not null default 0, locator blob not null default x'', capabilities integer not null default 0, silent_s real not null default 0.0, sequence integer not null default 0, has_resigned integer not null default 0, protected_until real, retired_at real, served_until real, takeover_rank integer not null default 0) without rowid;
INSERT INTO "peer" VALUES(X'FE800000000000000000000000000002',X'0200000001010000',8242451942.6521988,X'73657276657231',167772163,0,X'',37682682,0.0,11,0,NULL,NULL,NULL,0);
CREATE TABLE pool (
        only integer primary key check (only = 1), prefix integer not null, prefix_len integer not null,
        block_size integer not null
    );
INSERT INTO "pool" VALUES(1,167772288,27,8);
CREATE TABLE replica_member (
        first_address integer not null, position integer not null, node blob not null, rank integer not null,
        state integer not null, lost_at real, is_covered integer not null, is_cleared integer not null default 0, primary key (first_address, position)
    ) without rowid;
INSERT INTO "replica_member" VALUES(167772288,0,X'FE800000000000000000000000000002',0,1,NULL,0,0);
INSERT INTO "replica_member" VALUES(167772288,1,X'',1,1,NULL,0,0);
INSERT INTO "replica_member" VALUES(167772296,0,X'',0,1,NULL,0,0);
INSERT INTO "replica_member" VALUES(167772296,1,X'FE800000000000000000000000000002',1,1,NULL,0,0);
CREATE TABLE replica_set (first_address integer primary key, epoch integer not null, founder blob not null);
INSERT INTO "replica_set" VALUES(167772288,3265016299,X'FE800000000000000000000000000002');
INSERT INTO "replica_set" VALUES(167772296,3014208148,X'');
CREATE INDEX past_of_address on past (address, began_at);
CREATE INDEX past_of_mac on past (mac, began_at);
CREATE INDEX past_by_age on past (heard_at);
COMMIT;
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-9,64707058087839739,X'02000000000120010DB8000100000000000B0000000180000400000000000000000000000000000001',1800001805.7450001,1800001805.7350001,1800001805.7350001,X'',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-8,64707058087839739,X'02000000000120010DB8000100000000000B0000000180000400000000000000000000000000000001',1800001802.7350001,1800001802.7350001,1800091802.7350001,X'',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-7,1122069289494435766,X'02000000000120010DB8000100000000000A0000000180000400000000000000000000000000000001',1800001799.325,1800001799.325,1800091799.325,X'',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-6,167772298,X'020000000004',1800001766.2170022,1800001766.2070022,1800001766.2070022,X'',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-5,167772298,X'020000000004',1800001766.2150002,1800001766.2050002,1800001766.2050002,X'',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-4,167772298,X'020000000004',1800001666.2050002,1800001666.2050002,1800008866.2050002,X'6775657374',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-3,167772294,X'020000000003',1800001665.1810012,1800001665.1810012,1800008865.1810012,X'70686F6E65',X'',X'',X'73657276657231');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-2,167772302,X'020000000001',1800001665.16,1800001665.16,1800008865.16,X'6C6170746F70',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(-1,167772302,X'020000000001',1800001663.16,1800001663.16,1800001663.15,X'',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(1,167772302,X'020000000001',1800001031.0,1800001031.015,1800008231.015,X'6C6170746F70',X'',X'',X'');
INSERT INTO past (rowid,address,mac,began_at,heard_at,ended_at,hostname,circuit_id,remote_id,node) VALUES(2,167772293,X'020000000002',1800001032.0,1800001332.0,1800001332.0,X'76697369746F72',X'',X'',X'73657276657231');
PRAGMA application_id = 1145325635;
PRAGMA user_version = 11;
