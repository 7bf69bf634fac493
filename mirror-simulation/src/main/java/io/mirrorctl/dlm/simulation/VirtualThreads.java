package io.mirrorctl.dlm.simulation;

import java.lang.invoke.MethodHandle;
import java.lang.invoke.MethodHandles;
import java.lang.invoke.MethodType;
import java.lang.invoke.VarHandle;
import java.util.concurrent.Executor;

/** What the JDK does not show yet of its virtual threads, and what continues them by oneself. */
final class VirtualThreads {
  private static final MethodHandle BUILDER;
  private static final MethodHandle CARRIER;
  private static final VarHandle STATE;

  /** It has stopped for a monitor that another thread has. */
  private static final int BLOCKED;

  /** It has been given that monitor and can go on. */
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
          "this Java does not let a simulation continue threads; it needs JDK 25, run with"
              + " --add-opens=java.base/java.lang=ALL-UNNAMED",
          e);
    }
  }

  private VirtualThreads() {}

  /** A thread that runs wherever this executor sends its continuations. */
  static Thread unstarted(Executor scheduler, Runnable task) {
    try {
      return ((Thread.Builder.OfVirtual) BUILDER.invokeExact(scheduler)).unstarted(task);
    } catch (Throwable e) {
      throw new IllegalStateException(e);
    }
  }

  /** The platform thread on which the caller runs, itself if it is one. */
  static Thread carrier() {
    try {
      return (Thread) CARRIER.invokeExact();
    } catch (Throwable e) {
      throw new IllegalStateException(e);
    }
  }

  /** Whether the thread waits for a monitor, or has just been given it. */
  static boolean isAtMonitor(Thread thread) {
    int state = (int) STATE.getVolatile(thread);
    return state == BLOCKED || state == UNBLOCKED;
  }
}
