/**
 * What commands share: their base classes, options that many have, and how they wait for a node.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.base;
