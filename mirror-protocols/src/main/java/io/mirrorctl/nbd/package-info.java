/**
 * Types shared by the NBD server and client: protocol constants, URIs, identities and TLS settings.
 *
 * <p>API: {@link NbdTls} and {@link NbdClientTls}. The rest may change in any release.
 */
package io.mirrorctl.nbd;
