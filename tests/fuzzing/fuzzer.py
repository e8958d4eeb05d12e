"""Fuzzes one target: `python -m tests.fuzzing.fuzzer TARGET FOLDER [OPTIONS OF LIBFUZZER]`.

The folder collects the inputs that have reached new code. With a file instead of the folder, that input is repeated.
"""

import sys
from pathlib import Path

import atheris


def main() -> None:
    name, inputs, *options = sys.argv[1:]
    with atheris.instrument_imports(include=["smeg", "actors", "dns", "h11"]):
        from tests.fuzzing.targets import TARGETS
    target = TARGETS[name]()
    if Path(inputs).is_dir():
        for number, example in enumerate(target.examples()):
            Path(inputs, f"example-{number}").write_bytes(example)
    atheris.Setup([sys.argv[0], inputs, *options], target.feed)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
