/**
 * The handling of requests that other nodes send to a shared array.
 *
 * <p>{@link PeerRequestHandler} implements {@code ArrayControl}. After another node has changed the
 * members, {@link MemberChangeOutcome} reads the outcome from the superblocks.
 */
@NullMarked
package io.mirrorctl.core.array.internal.peer;

import org.jspecify.annotations.NullMarked;
