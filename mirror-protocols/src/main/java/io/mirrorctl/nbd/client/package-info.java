/**
 * The NBD client. {@link NbdDevice} passes each {@link NbdRequest} to its {@link
 * ReconnectingServerLink}, which maintains a {@link ClientSession} and replaces it when it is lost.
 * A session has one or more {@link NbdClientConnection}s, each negotiated by a {@link
 * ClientHandshake}.
 */
package io.mirrorctl.nbd.client;
