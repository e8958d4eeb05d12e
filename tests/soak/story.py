"""The story of a run. Each line is printed at once, so a run that is cut short has told everything until then."""

import time
from datetime import timedelta


class Story:
    def __init__(self) -> None:
        self._began = time.monotonic()

    @property
    def seconds(self) -> float:
        return time.monotonic() - self._began

    def tell(self, text: str) -> None:
        print(timedelta(seconds=round(self.seconds)), text, flush=True)
