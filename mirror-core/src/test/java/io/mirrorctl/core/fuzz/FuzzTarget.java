package io.mirrorctl.core.fuzz;

import static com.google.common.base.Preconditions.checkState;

import com.google.common.base.Throwables;
import com.sun.management.ThreadMXBean;
import java.lang.management.ManagementFactory;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;

/**
 * A property that must hold for any external input: a static method that takes the bytes and throws
 * an exception if the property is violated.
 */
public final class FuzzTarget {
  /** The maximum memory that a target may allocate for any input: 16 MiB. */
  private static final long MAX_ALLOCATED = 16 << 20;

  private static final ThreadMXBean THREADS = (ThreadMXBean) ManagementFactory.getThreadMXBean();

  private final Method method;

  private FuzzTarget(Method method) {
    this.method = method;
    method.setAccessible(true);
  }

  /** Returns the targets of a class, sorted by name. */
  static List<FuzzTarget> of(Class<?> type) {
    List<FuzzTarget> targets =
        Arrays.stream(type.getDeclaredMethods())
            .filter(method -> Modifier.isStatic(method.getModifiers()) && !method.isSynthetic())
            .filter(method -> !Modifier.isPrivate(method.getModifiers()))
            .filter(
                method -> Arrays.equals(method.getParameterTypes(), new Class<?>[] {byte[].class}))
            .sorted(Comparator.comparing(Method::getName))
            .map(FuzzTarget::new)
            .toList();
    checkState(!targets.isEmpty(), "%s has no targets", type);
    return targets;
  }

  String name() {
    return method.getName();
  }

  Class<?> type() {
    return method.getDeclaringClass();
  }

  /**
   * Runs the target. Throws the target's exception, or an error if the target allocated too much
   * memory.
   */
  void check(byte[] input) {
    long allocated = run(input);
    if (allocated > MAX_ALLOCATED) {
      // The first run may have loaded classes.
      allocated = run(input);
    }
    if (allocated > MAX_ALLOCATED) {
      throw new AssertionError("%d bytes of memory for %d".formatted(allocated, input.length));
    }
  }

  /** Runs the target, and returns the number of bytes that it allocated. */
  private long run(byte[] input) {
    long before = THREADS.getCurrentThreadAllocatedBytes();
    try {
      method.invoke(null, (Object) input.clone());
    } catch (InvocationTargetException e) {
      Throwables.throwIfUnchecked(e.getCause());
      throw new AssertionError(e.getCause());
    } catch (IllegalAccessException e) {
      throw new AssertionError(e);
    }
    return THREADS.getCurrentThreadAllocatedBytes() - before;
  }
}
