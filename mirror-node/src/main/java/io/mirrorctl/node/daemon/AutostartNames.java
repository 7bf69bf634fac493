package io.mirrorctl.node.daemon;

import java.util.Set;

/** The arrays in the node's configuration, and those that it was asked to remember. */
public record AutostartNames(Set<String> configured, Set<String> remembered) {}
