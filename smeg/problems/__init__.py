"""Declares the problems and notes that `status` shows. Each code is declared once, with its remedies.

For example, a subnet router loses the link to its subnet:

1. `actors/prober/actor.py` finds no route to the subnet, and reports a `NETWORK_LOST.problem` that says what it has
   seen.
2. `routes.py` declares `NETWORK_LOST`: its severity, scope and meaning, and the remedy that becomes the hint.
3. `catalogue.py` separates problems from notes, puts causes first, and suppresses their consequences. `status`,
   `doctor`, the metrics and the web UI all show that result.

To add a code, declare it in the file for its subject, and run `python -m tests.generated_pages`, which writes
`docs/reference/problems.md`. The errors of commands are not in the catalogue, unless `status` can show them, too.
List a new problem in `first_checked.py`, and also one that is to be reported in more situations than before.
"""
