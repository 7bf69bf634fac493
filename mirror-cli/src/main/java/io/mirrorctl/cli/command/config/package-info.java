/**
 * The configuration file of a node: {@link NodeConfigFile}.
 *
 * <p>Not API: may change in any release.
 */
package io.mirrorctl.cli.command.config;
