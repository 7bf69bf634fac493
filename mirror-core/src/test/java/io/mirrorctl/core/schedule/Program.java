package io.mirrorctl.core.schedule;

/** A small concurrent program, which is created again for each schedule. */
@FunctionalInterface
public interface Program {
  /**
   * Starts the threads. {@link DeterministicScheduler#atEnd} registers the checks that must hold
   * when all threads have finished.
   */
  void start(DeterministicScheduler threads) throws Exception;
}
