/**
 * What the NBD server and client share: the numbers of the protocol, URIs, identities and TLS
 * settings.
 *
 * <p>API: {@link NbdTls} and {@link NbdClientTls}. The rest may change in any release.
 */
package io.mirrorctl.nbd;
