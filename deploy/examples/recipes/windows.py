# Turns leases.csv of windows.ps1 into lines for leasehold feed push, also after Excel has saved the file.
import csv, json, re, sys, time
from routers import with_router

raw = open("leases.csv", "rb").read()
text = raw.decode("utf-16" if raw[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", "replace")
header = re.search(r"(?m)^.*\bIPAddress\b.*", text)  # a title or a line sep=; may stand above it
if not header:
    sys.exit("leases.csv has no column IPAddress")
separator = max(",;\t", key=header[0].count)  # Excel takes it from the region

leases = []
for r in csv.DictReader(text[header.start():].splitlines(True), delimiter=separator, skipinitialspace=True):
    if r["Expires"] and int(r["Expires"]) > time.time():  # a reservation without a client has none
        leases.append({"address": r["IPAddress"], "temporary": r["AddressType"] == "IATA", "duid": r["ClientDuid"], "iaid": r["Iaid"],
                       "preferred": r["Preferred"], "valid": r["Valid"], "last_transaction": int(r["Expires"]) - int(r["Valid"])})
for l in leases:
    print(json.dumps(with_router(l)))
sys.exit(0 if leases else "leases.csv has no leases")
