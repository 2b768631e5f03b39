"""The example examples/payments."""
import os

from client_languages import needed
from examples import program
from manual import follow


def test_kcat_feeds_accounts_as_the_readme_says(t):
    """[kafka 23]"""
    needed("kcat")
    follow(t, "examples/payments/README.md", PATH=f"{os.path.dirname(program(t, 'payments'))}:{t.suite.prefix}/bin:{os.environ['PATH']}")
