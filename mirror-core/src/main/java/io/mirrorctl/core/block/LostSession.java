package io.mirrorctl.core.block;

import java.util.UUID;

/**
 * The last session that a node's device had with a disk server. The server might not know that the
 * session has ended, and might still execute the session's requests.
 *
 * @param storage the storage ID of the server that had the session
 * @param device an ID that is unique among all devices of all clients
 * @param number the sequence number, which increases with each session of the device
 */
public record LostSession(UUID storage, UUID device, long number) {}
