package io.mirrorctl.ha.link;

import io.mirrorctl.net.Endpoint;

/**
 * The identity and address of a head, as known to the cluster.
 *
 * @param node the node number; of two heads, the one with the lower number initiates the connection
 * @param name the node name, which must be among the names in the head's certificate
 * @param address the listen address of the head's interlink
 */
public record InterlinkPeer(int node, String name, long incarnation, Endpoint.Tcp address) {}
