/**
 * The node's part of shared attachments (docs/protocols/shared.md). {@link SharedAttachments}
 * admits and revokes the hosts of one array. Each has a {@link SharingHost} with its lock and
 * connections, and the {@link SharerGroup} keeps the {@link SharerRecord} and the array's claim
 * consistent.
 */
@NullMarked
package io.mirrorctl.node.daemon.sharing;

import org.jspecify.annotations.NullMarked;
