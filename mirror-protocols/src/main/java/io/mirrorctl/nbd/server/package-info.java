/**
 * The NBD server. {@link NbdServer} accepts a {@link Connection}; after its {@link Negotiation}, a
 * {@link Session} reads requests, carries them out on the device of an {@link Export}, and replies.
 * {@link NodeFences} decides which clients may use the disk of a disk server, and {@link
 * AttachedClient} which host may have an array attached.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.nbd.server;
