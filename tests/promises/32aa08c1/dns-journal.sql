BEGIN TRANSACTION;
CREATE TABLE registrations (fqdn, address, mac, client_id, forward, reverse, PRIMARY KEY (fqdn, address, mac, client_id, forward, reverse)) WITHOUT ROWID;
INSERT INTO "registrations" VALUES('laptop.home.example',167772289,X'020000000001',X'',1,1);
CREATE TABLE registrations6 (fqdn, address, mac, client_id, forward, reverse, PRIMARY KEY (fqdn, address, mac, client_id, forward, reverse)) WITHOUT ROWID;
INSERT INTO "registrations6" VALUES('laptop.home.example','2001:db8::81',X'020000000001',X'00030001020000000001',1,1);
COMMIT;
