/**
 * The NBD client. {@link NbdDevice} passes each {@link NbdRequest} to its {@link ServerLink}, which
 * keeps a {@link ClientSession} and renews it when it is lost. A session has one {@link
 * ClientConnection} or several, each negotiated by a {@link ClientHandshake}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.nbd.client;
