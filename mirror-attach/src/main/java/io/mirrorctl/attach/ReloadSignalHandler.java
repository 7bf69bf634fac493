package io.mirrorctl.attach;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandleProxies;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;

/** Handles SIGHUP, which would otherwise stop the JVM. */
final class ReloadSignalHandler {
  private ReloadSignalHandler() {}

  /**
   * Installs an action that runs on a new thread for each SIGHUP. The action replaces any previous
   * action.
   */
  static void install(Runnable action) {
    try {
      // A direct reference to these classes causes a compiler warning that cannot be suppressed.
      Class<?> signal = Class.forName("sun.misc.Signal");
      Class<?> handler = Class.forName("sun.misc.SignalHandler");
      MethodHandle run =
          MethodHandles.publicLookup()
              .findVirtual(Runnable.class, "run", MethodType.methodType(void.class))
              .bindTo(action);
      signal
          .getMethod("handle", signal, handler)
          .invoke(
              null,
              signal.getConstructor(String.class).newInstance("HUP"),
              MethodHandleProxies.asInterfaceInstance(
                  handler, MethodHandles.dropArguments(run, 0, signal)));
    } catch (ReflectiveOperationException e) {
      System.getLogger(ReloadSignalHandler.class.getName())
          .log(
              System.Logger.Level.WARNING,
              "SIGHUP will stop this attachment instead of reloading it; use a Java runtime with the module jdk.unsupported, without -Xrs",
              e);
    }
  }
}
