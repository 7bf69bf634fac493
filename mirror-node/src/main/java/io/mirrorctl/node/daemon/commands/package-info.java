/**
 * Carries out what commands ask of a node. {@link NodeService} has one case for each request.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.node.daemon.commands;
