package io.mirrorctl.node.daemon;

import java.util.Set;

/**
 * The arrays in the node's configuration, and those that were recorded by a {@code remember}
 * request.
 */
public record AutostartNames(Set<String> configured, Set<String> remembered) {}
