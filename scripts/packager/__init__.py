"""The parts of scripts/package and scripts/release."""
