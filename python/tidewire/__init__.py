"""Makes the pages and JSON endpoints of a Python application live.

Django needs only `tidewire.django.LiveMiddleware`. Any other ASGI application adds
`ASGIMiddleware`, and passes its engine of SQLAlchemy to `trace`.
"""

from ._asgi import ASGIMiddleware
from ._sqlalchemy import trace

__all__ = ["ASGIMiddleware", "trace"]
