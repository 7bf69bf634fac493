package picocli.stub;

/** A stub for picocli, which is not on the engine's class path. */
public record Option() {}
