"""Collects and prints the results of the matrix."""

import dataclasses

from case import STEPS


@dataclasses.dataclass
class Row:
    """One client in one mode."""

    client: str  # name and version
    mode: str
    steps: tuple
    cells: list  # one per step: ok, n/a, FAIL or empty
    time: str = ""

    def told(self):
        """Formats the results by step name, for clients whose steps are not table columns."""
        if set(self.cells) == {"n/a"}:
            return "n/a"
        return ", ".join(f"{step} {cell}" for step, cell in zip(self.steps, self.cells) if cell)


class Table:
    def __init__(self):
        self.rows, self.notes, self.failures = [], [], []

    def print(self):
        """Prints the clients with standard steps as a table, followed by the clients with custom
        steps."""
        common = [["client", "mode", *STEPS, "time"]]
        common += [[r.client, r.mode, *r.cells, r.time] for r in self.rows if r.steps == STEPS]
        own = [["client", "mode", "time", "steps of its own"]]
        own += [[r.client, r.mode, r.time, r.told()] for r in self.rows if r.steps != STEPS]
        for lines in (common, own):
            if len(lines) == 1:
                continue
            widths = [max(len(line[i]) for line in lines) for i in range(len(lines[0]))]
            for line in lines:
                print("  ".join(cell.ljust(w) for cell, w in zip(line, widths)).rstrip())
        for note in self.notes:
            print("note:", note)

    def passed(self):
        return sum(cell == "ok" for row in self.rows for cell in row.cells)
