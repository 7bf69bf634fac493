package io.mirrorctl.attach.failover;

import static com.google.common.base.Verify.verify;
import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import com.google.common.base.Ticker;
import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.invoke.MethodHandle;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.TimeUnit;

/**
 * The clock {@code CLOCK_BOOTTIME}, on which leases end. Unlike Java's monotonic clock, it keeps
 * running while the host is suspended.
 */
@SuppressWarnings("restricted")
final class BootClock extends Ticker {
  private static final int CLOCK_BOOTTIME = 7;

  private static final MethodHandle CLOCK_GETTIME =
      Linker.nativeLinker()
          .downcallHandle(
              Linker.nativeLinker().defaultLookup().findOrThrow("clock_gettime"),
              FunctionDescriptor.of(JAVA_INT, JAVA_INT, ADDRESS));

  @Override
  public long read() {
    try (Arena arena = Arena.ofConfined()) {
      MemorySegment time = arena.allocate(JAVA_LONG, 2);
      verify((int) CLOCK_GETTIME.invokeExact(CLOCK_BOOTTIME, time) == 0);
      return TimeUnit.SECONDS.toNanos(time.getAtIndex(JAVA_LONG, 0))
          + time.getAtIndex(JAVA_LONG, 1);
    } catch (Throwable t) {
      throw new AssertionError("reading the boot clock", t);
    }
  }

  /**
   * Converts a time to the clock that the guard reads, {@code /proc/uptime}, which has another
   * origin in some containers. A delay in this method can only make the result earlier.
   */
  static long toUptimeMillis(Ticker clock, long nanos) throws IOException {
    String text = Files.readString(Path.of("/proc/uptime"));
    long uptime = (long) (Double.parseDouble(text.substring(0, text.indexOf(' '))) * 1000);
    return uptime + TimeUnit.NANOSECONDS.toMillis(nanos - clock.read());
  }
}
