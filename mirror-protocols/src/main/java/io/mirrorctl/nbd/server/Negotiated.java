package io.mirrorctl.nbd.server;

import io.mirrorctl.nbd.DiskClient;
import io.mirrorctl.nbd.SessionId;
import java.util.Optional;

/**
 * What client and server agreed on.
 *
 * @param export which one is served
 * @param rules for requests
 * @param headers of requests and replies
 * @param client the client's identity, as far as it has stated that to a disk server
 * @param session of the client's device, if it has said that too
 */
record Negotiated(
    Export export, Rules rules, Headers headers, DiskClient client, Optional<SessionId> session) {}
