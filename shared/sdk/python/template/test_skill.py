"""Run these tests with `.venv/bin/python -m unittest`."""

import unittest

from control_plane.skill import Failure
from skill import greet


class GreetTest(unittest.TestCase):
    def test_greets_by_name(self) -> None:
        self.assertEqual(greet("team").message, "Hello, team!")

    def test_rejects_an_empty_name(self) -> None:
        with self.assertRaises(Failure):
            greet(" ")
