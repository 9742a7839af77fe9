# Turns bindings.txt, the output of "print detail" of RouterOS, into lines for leasehold feed push.
import json, re, sys
from routers import with_router

def seconds(text):  # 2d23h40m10s
    return sum(int(n) * {"w": 604800, "d": 86400, "h": 3600, "m": 60, "s": 1}[unit] for n, unit in re.findall(r"(\d+)([wdhms])", text))

leases = []
for binding in re.split(r"(?m)^ *\d+ ", open("bindings.txt", encoding="utf-8-sig", errors="replace").read())[1:]:
    b = {name: value.strip('"') for name, value in re.findall(r'([\w-]+)=("[^"]*"|\S*)', binding)}
    if b.get("status") == "bound":
        what = {"address": b["address"][:-4]} if b["address"].endswith("/128") else {"prefix": b["address"]}
        leases.append({**what, "duid": b["duid"], "iaid": b["iaid"], "valid": seconds(b["life-time"]), "age_seconds": seconds(b["last-seen"])})
for l in leases:
    print(json.dumps(with_router(l)))
sys.exit(0 if leases else "bindings.txt has no bindings that are bound")
