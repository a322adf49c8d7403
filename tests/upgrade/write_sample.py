"""Writes the sample of a test in this folder, with the programs in VARVED and VARVE.

    write_sample.py level_7_sample_test [FUNCTION [LEVEL]]
"""
import importlib
import pathlib
import sys

sys.path += [str(pathlib.Path(__file__).resolve().parents[1] / name) for name in "support kafka amqp security".split()]
getattr(importlib.import_module(sys.argv[1]), (sys.argv[2:] or ["write_sample"])[0])(*map(int, sys.argv[3:]))
