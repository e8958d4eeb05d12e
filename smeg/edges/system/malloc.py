"""Makes glibc's malloc(3) keep less memory. musl has neither these functions nor the need for them."""

import ctypes

_M_ARENA_MAX = -8  # From malloc.h.


def use_one_arena() -> None:
    """glibc gives each thread an arena, which keeps that thread's peak of memory. With the GIL, one is enough."""
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        mallopt(_M_ARENA_MAX, 1)


def release_free_memory() -> None:
    """By itself, glibc returns only the end of the heap to the kernel."""
    if malloc_trim := getattr(ctypes.CDLL(None), "malloc_trim", None):
        malloc_trim(ctypes.c_size_t(0))
