"""Tests of `smeg/util/`."""
