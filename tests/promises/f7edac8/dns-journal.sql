BEGIN TRANSACTION;
CREATE TABLE registrations (fqdn, address, mac, client_id, forward, reverse, PRIMARY KEY (fqdn, address, mac, client_id, forward, reverse)) WITHOUT ROWID;
INSERT INTO "registrations" VALUES('desktop-1.home.example',167772290,X'020000000002',X'01020000000002',0,1);
INSERT INTO "registrations" VALUES('lamp.iot.example',3232235785,X'020000000003',X'FF0000000100030001020000000003',1,0);
INSERT INTO "registrations" VALUES('laptop.home.example',167772289,X'020000000001',X'',1,1);
COMMIT;
