package io.mirrorctl.core.block;

import java.util.UUID;

/**
 * The last session that a node's device had with a disk server. The server may not know that it is
 * over, and may still carry out its requests.
 *
 * @param storage identifies the server that had the session
 * @param device no other device of any client has this id
 * @param number higher with each session of the device
 */
public record LostSession(UUID storage, UUID device, long number) {}
