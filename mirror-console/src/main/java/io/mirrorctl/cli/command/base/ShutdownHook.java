package io.mirrorctl.cli.command.base;

/** Runs something if a signal ends this process before the hook is closed. */
public final class ShutdownHook implements AutoCloseable {
  private final Thread thread;

  /**
   * @param name of its thread
   */
  public ShutdownHook(String name, Runnable action) {
    thread = new Thread(action, name);
    Runtime.getRuntime().addShutdownHook(thread);
  }

  @Override
  public void close() {
    try {
      Runtime.getRuntime().removeShutdownHook(thread);
    } catch (IllegalStateException e) {
      // the process is ending already, and the action runs
    }
  }
}
