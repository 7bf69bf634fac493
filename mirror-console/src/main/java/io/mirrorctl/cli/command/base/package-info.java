/**
 * The code that commands share: base classes, common options, and waiting for a node.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.base;
