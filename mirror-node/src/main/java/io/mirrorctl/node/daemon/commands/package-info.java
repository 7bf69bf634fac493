/**
 * The execution of the requests that commands send to a node. {@link NodeRequestDispatcher} has one
 * case for each request.
 */
package io.mirrorctl.node.daemon.commands;
