"""Searching clients by parts of their names."""

import pytest

from ddhcp.control_protocol.client_search import matcher


@pytest.mark.parametrize(
    ("name", "search"),
    [
        ("Büro-Drucker", "buro"),
        ("buro-drucker", "BÜRO"),
        ("Bu\u0308ro", "büro"),
        ("Straße", "strasse"),
        ("Søren’s iPad", "soren's"),
        ("Łukasz", "luk"),
        ("Τηλεόραση", "τηλεορ"),
    ],
)
def test_case_and_accents_do_not_matter(name, search):
    assert matcher(search)({"hostname": name})
    assert matcher(search)({"label": name})
    assert not matcher(search)({"hostname": "printer"})
