package io.mirrorctl.cli.command.base;

/**
 * A JVM shutdown hook that runs an action if a signal terminates this process. The action does not
 * run if the hook has already been closed.
 */
public final class ShutdownHook implements AutoCloseable {
  private final Thread thread;

  /**
   * Registers the hook.
   *
   * @param name the name of its thread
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
      // The process is already exiting, and the action is running.
    }
  }
}
