package io.mirrorctl.dlm.simulation;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.invoke.VarHandle;
import java.util.concurrent.Executor;

/**
 * An accessor for virtual thread internals that the JDK does not expose yet. The simulation needs
 * these internals to schedule virtual threads itself.
 */
final class VirtualThreadInternals {
  private static final MethodHandle BUILDER;
  private static final MethodHandle CARRIER;
  private static final VarHandle STATE;

  /** The state of a thread that is waiting for a monitor that another thread holds. */
  private static final int BLOCKED;

  /** The state of a thread that has been granted the monitor and can resume. */
  private static final int UNBLOCKED;

  static {
    try {
      Class<?> builder = Class.forName("java.lang.ThreadBuilders$VirtualThreadBuilder");
      Class<?> thread = Class.forName("java.lang.VirtualThread");
      MethodHandles.Lookup inBuilder =
          MethodHandles.privateLookupIn(builder, MethodHandles.lookup());
      MethodHandles.Lookup inThread = MethodHandles.privateLookupIn(thread, MethodHandles.lookup());
      BUILDER =
          inBuilder
              .findConstructor(builder, MethodType.methodType(void.class, Executor.class))
              .asType(MethodType.methodType(Thread.Builder.OfVirtual.class, Executor.class));
      CARRIER =
          inThread.findStatic(
              Thread.class, "currentCarrierThread", MethodType.methodType(Thread.class));
      STATE = inThread.findVarHandle(thread, "state", int.class);
      BLOCKED = (int) inThread.findStaticVarHandle(thread, "BLOCKED", int.class).get();
      UNBLOCKED = (int) inThread.findStaticVarHandle(thread, "UNBLOCKED", int.class).get();
    } catch (ReflectiveOperationException | RuntimeException e) {
      throw new IllegalStateException(
          "this Java runtime does not allow the simulation to schedule virtual threads;"
              + " it needs JDK 25, run with --add-opens=java.base/java.lang=ALL-UNNAMED",
          e);
    }
  }

  private VirtualThreadInternals() {}

  /** Creates an unstarted virtual thread whose continuations run on the given executor. */
  static Thread unstarted(Executor scheduler, Runnable task) {
    try {
      return ((Thread.Builder.OfVirtual) BUILDER.invokeExact(scheduler)).unstarted(task);
    } catch (Throwable e) {
      throw new IllegalStateException(e);
    }
  }

  /**
   * Returns the caller's carrier thread, or the calling thread itself if it is a platform thread.
   */
  static Thread carrier() {
    try {
      return (Thread) CARRIER.invokeExact();
    } catch (Throwable e) {
      throw new IllegalStateException(e);
    }
  }

  /** Returns whether the thread is waiting for a monitor or has just been granted one. */
  static boolean isAtMonitor(Thread thread) {
    int state = (int) STATE.getVolatile(thread);
    return state == BLOCKED || state == UNBLOCKED;
  }
}
