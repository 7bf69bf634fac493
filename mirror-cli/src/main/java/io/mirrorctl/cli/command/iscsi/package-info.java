/**
 * The commands for iSCSI: targets, and the nodes that serve them together.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.iscsi;
