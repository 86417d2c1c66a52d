"""Which certificate authorities a TLS client accepts."""

import ssl


def trust_as_curl_does(context: ssl.SSLContext) -> ssl.SSLContext:
    """Accept a trusted authority that lacks the extensions which RFC 5280 demands, or is an intermediate one.

    A plain ``openssl req -x509`` makes such an authority. The chain up to it and the server's name are still verified.
    """
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
