package io.mirrorctl.ha.link;

import io.mirrorctl.net.Endpoint;

/**
 * A head, as the cluster knows it.
 *
 * @param node its number; the lower one of two connects to the other
 * @param name which its certificate must have among its names
 * @param address where its interlink listens
 */
public record LinkPeer(int node, String name, long incarnation, Endpoint.Tcp address) {}
