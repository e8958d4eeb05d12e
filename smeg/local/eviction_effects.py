"""The former place of some names in `smeg.local.evicting`."""

from smeg.local.evicting import EvictionEffects, admitted_below, admitted_by, effects_of_evicting

__all__ = ["EvictionEffects", "admitted_below", "admitted_by", "effects_of_evicting"]
