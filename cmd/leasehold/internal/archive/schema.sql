-- Times are cluster time, in milliseconds since 1970. PRAGMA user_version is the version of these tables.
CREATE TABLE archive ( -- one row
  position     TEXT NOT NULL,    -- in the stream of events
  since_ms     INTEGER NOT NULL, -- nothing is recorded before
  until_ms     INTEGER NOT NULL, -- the file has all events before
  compacted_ms INTEGER NOT NULL, -- when the file was last written anew
  deleted      INTEGER NOT NULL  -- rows since then
);
INSERT INTO archive VALUES ('0', 0, 0, 0, 0);

CREATE TABLE leases ( -- one client holds one address or prefix on one line; rows of one address do not overlap
  id       INTEGER PRIMARY KEY,
  address  TEXT NOT NULL, -- as in RFC 5952; a delegated prefix has its length
  from_ms  INTEGER NOT NULL,
  until_ms INTEGER,       -- NULL: it has not ended
  reason   TEXT,          -- of the end
  place    INTEGER NOT NULL REFERENCES places,
  client   BLOB,          -- the DUID; for IPv4 the client-id, if there is no mac
  mac BLOB, host_name BLOB, port BLOB, uplink BLOB, remote_id BLOB, subscriber_id BLOB,
  checksum INTEGER NOT NULL,
  unseen   TEXT           -- times in which the client may have been without the lease, as JSON: {"FROM_MS": UNTIL_MS}
);
CREATE INDEX leases_by_address ON leases (address, from_ms);

CREATE TABLE places (id INTEGER PRIMARY KEY, source TEXT NOT NULL, link TEXT NOT NULL, relay TEXT NOT NULL, relay_id BLOB);
CREATE INDEX places_by_value ON places (link, source, relay, relay_id);

CREATE TABLE keys (key INTEGER PRIMARY KEY); -- the program's index of clients, lines and addresses
CREATE TABLE lengths (bits INTEGER PRIMARY KEY); -- of the prefixes in leases

CREATE TABLE sources ( -- a source is recorded from from_ms to proven_ms, except in gaps
  id INTEGER PRIMARY KEY, name TEXT NOT NULL, ip_version INTEGER NOT NULL, from_ms INTEGER NOT NULL, proven_ms INTEGER NOT NULL,
  until_ms INTEGER,      -- when it was forgotten
  reason   TEXT NOT NULL, -- why there is no newer proof, if that is known
  seen_from_ms INTEGER NOT NULL DEFAULT 0, seen_ms INTEGER NOT NULL DEFAULT 0 -- in this time its leases are proven also in its gaps
);

CREATE TABLE gaps ( -- what is not recorded
  source TEXT NOT NULL, -- empty: of any source
  prefix TEXT NOT NULL, -- empty: at any address
  from_ms INTEGER NOT NULL, until_ms INTEGER NOT NULL, reason TEXT NOT NULL
);
CREATE INDEX gaps_by_end ON gaps (prefix, source, until_ms);

CREATE TABLE pools (first BLOB NOT NULL, last BLOB NOT NULL, from_ms INTEGER NOT NULL, until_ms INTEGER); -- addresses of 4 or 16 octets

CREATE TABLE scopes ( -- what the servers of a source may give out; an empty source: this is not known, so any source may give out any address
  source TEXT NOT NULL, first BLOB NOT NULL, last BLOB NOT NULL, from_ms INTEGER NOT NULL, until_ms INTEGER
);
INSERT INTO scopes VALUES ('', x'', x'', 0, NULL);
