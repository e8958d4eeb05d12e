"""Makes imports take less memory. These functions concern the whole process, so call them only at its start."""

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec, module_from_spec
from types import FunctionType, ModuleType

_BUILT_IN_HASHES = ("_blake2", "_md5", "_sha1", "_sha2", "_sha3")
_COMPRESSORS = ("_bz2", "_lzma", "_zstd")


def skip_optional_libraries() -> None:
    """Keep the standard library from loading C libraries that it can do without, unless they are loaded already.

    `shutil` and `tarfile` then know no compression but gzip. `hashlib` and `hmac` use Python's own algorithms instead
    of OpenSSL's, and lack `scrypt` and `pbkdf2_hmac`. BLAKE2 works with `hmac.digest`, but may fail with `hmac.new`.
    `ssl` is not affected.
    """
    # Some distributions build Python without its own algorithms.
    has_own_hashes = all(map(find_spec, _BUILT_IN_HASHES))
    for name in (*_COMPRESSORS, "_hashlib") if has_own_hashes else _COMPRESSORS:
        sys.modules.setdefault(name, None)  # type: ignore[arg-type]  # None makes the import raise `ImportError`.


def skip_init_of(package: str) -> None:
    """Afterwards only the package's modules can be imported, and not the names in its `__init__.py`."""
    if package not in sys.modules and (spec := find_spec(package)) is not None:
        sys.modules[package] = module_from_spec(spec)


def drop_function_annotations(*packages: str) -> None:
    """From now on, the functions and methods in a module of these packages lose their annotations after its import,
    and the module loses its docstring.

    Python keeps a second function and its code for each annotated function (PEP 649). Decorators still see the
    annotations. The fields of classes keep theirs, which msgspec and dataclasses need.
    """
    sys.meta_path.insert(0, _Finder(packages))


class _Finder:
    def __init__(self, packages: Sequence[str]) -> None:
        self._prefixes = tuple(f"{package}." for package in packages)

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        if not fullname.startswith(self._prefixes):
            return None
        spec = PathFinder.find_spec(fullname, path, target)
        if spec is not None and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _Loader(fullname, spec.loader.path)
        return spec


class _Loader(SourceFileLoader):
    """Frees after each module, so that the next one reuses the memory. One pass at the end would only leave holes."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _drop_annotations_in(module)
        module.__doc__ = None


def _drop_annotations_in(module: ModuleType) -> None:
    names = vars(module)
    values = list(names.values())
    for value in names.values():
        if issubclass(type(value), type) and value.__module__ == module.__name__:
            values += vars(value).values()
    for value in values:
        function = value.fget if type(value) is property else value
        if type(function) is FunctionType and function.__globals__ is names:
            function.__annotate__ = None
