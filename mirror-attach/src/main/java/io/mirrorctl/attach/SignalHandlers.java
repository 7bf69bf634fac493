package io.mirrorctl.attach;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandleProxies;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.reflect.Method;

/** Handles signals that would otherwise stop the JVM. */
public final class SignalHandlers {
  private SignalHandlers() {}

  /**
   * Installs an action that runs on a new thread for each signal, and replaces any previous action.
   *
   * @param name the signal without its prefix, such as {@code HUP}
   * @return a task that restores the previous action
   */
  public static Runnable install(String name, Runnable action) {
    try {
      // A direct reference to these classes causes a compiler warning that cannot be suppressed.
      Class<?> signal = Class.forName("sun.misc.Signal");
      Class<?> handler = Class.forName("sun.misc.SignalHandler");
      MethodHandle run =
          MethodHandles.publicLookup()
              .findVirtual(Runnable.class, "run", MethodType.methodType(void.class))
              .bindTo(action);
      Method handle = signal.getMethod("handle", signal, handler);
      Object which = signal.getConstructor(String.class).newInstance(name);
      Object previous =
          handle.invoke(
              null,
              which,
              MethodHandleProxies.asInterfaceInstance(
                  handler, MethodHandles.dropArguments(run, 0, signal)));
      return () -> {
        try {
          handle.invoke(null, which, previous);
        } catch (ReflectiveOperationException e) {
          throw new IllegalStateException(e);
        }
      };
    } catch (ReflectiveOperationException e) {
      System.getLogger(SignalHandlers.class.getName())
          .log(
              System.Logger.Level.WARNING,
              "SIG%s cannot be handled, and will stop this process; use a Java runtime with the module jdk.unsupported, without -Xrs"
                  .formatted(name),
              e);
      return () -> {};
    }
  }
}
