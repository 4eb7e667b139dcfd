"""The habits of paho. Without a name it lists them."""

import importlib
import sys

from habit import HABITS, Unexpected

for subject in "connecting", "retained", "wills", "sessions", "requests", "readers", "bulk", "full_budget":
    importlib.import_module(subject)

if len(sys.argv) == 1:
    for name, (versions, levels, function) in HABITS.items():
        print(name, versions, levels, " ".join(function.__doc__.split()), sep="\t")
else:
    try:
        HABITS[sys.argv[1]][2]()
    except Unexpected as what:
        sys.exit(str(what))
