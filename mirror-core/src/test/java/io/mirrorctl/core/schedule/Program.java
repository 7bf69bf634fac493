package io.mirrorctl.core.schedule;

/** A small concurrent program, which is created again for each schedule. */
@FunctionalInterface
public interface Program {
  /**
   * Starts the threads. {@link Threads#atEnd} registers the checks that must hold when all threads
   * have finished.
   */
  void start(Threads threads) throws Exception;
}
