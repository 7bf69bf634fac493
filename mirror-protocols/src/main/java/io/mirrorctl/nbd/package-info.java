/**
 * Types shared by the NBD server and client: protocol constants, URIs, identities and TLS settings.
 */
package io.mirrorctl.nbd;
