package org.apache.curator.stub;

/** A stub for Curator, which is not on the engine's class path. */
public record Connection() {}
