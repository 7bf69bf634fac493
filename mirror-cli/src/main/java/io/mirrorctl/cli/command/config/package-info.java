/**
 * The parser for a node's configuration file; see {@link NodeConfigFile}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.config;
