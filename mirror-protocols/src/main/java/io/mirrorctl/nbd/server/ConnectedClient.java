package io.mirrorctl.nbd.server;

import java.util.List;
import java.util.Optional;

/**
 * A client that is connected to an export. Each connection of an anonymous client counts as one
 * client.
 *
 * @param isOnThisHost whether the client runs on the server's host
 * @param otherNodes the addresses to which the client can fail over, or empty if it has not
 *     reported them
 */
public record ConnectedClient(boolean isOnThisHost, Optional<List<String>> otherNodes) {}
