package io.mirrorctl.node.daemon.process;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.base.Throwables;
import com.google.common.primitives.Longs;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.TerminalTextEscaper;
import java.lang.System.Logger.Level;
import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.lang.invoke.MethodHandle;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

/**
 * Reports the state of this process to the service manager that started it. It uses the protocol of
 * {@code sd_notify(3)}, which sends datagrams to the Unix socket that {@code $NOTIFY_SOCKET} names.
 * The JDK has no Unix datagram sockets, so this class calls the C library. A failure to notify the
 * service manager is logged and otherwise ignored.
 *
 * <p>Threading: thread-safe.
 */
public final class SystemdNotifier {
  private static final System.Logger LOG = System.getLogger(SystemdNotifier.class.getName());

  /** The maximum name length that fits in {@code sockaddr_un} together with the terminating NUL. */
  private static final int MAX_NAME_BYTES = 107;

  /**
   * The message that gives this process 150 seconds to stop, counted from when systemd receives the
   * message. Repeated extensions do not add up.
   */
  private static final String EXTEND_TIMEOUT =
      "EXTEND_TIMEOUT_USEC=" + TimeUnit.SECONDS.toMicros(150);

  private final Optional<String> socket;
  private final Optional<Duration> watchdogTimeout;

  /**
   * Creates a notifier.
   *
   * @param socket a path, or a name that begins with {@code @}; empty if there is no manager to
   *     notify
   * @param timeout the watchdog timeout, after which the manager treats a silent process as hung;
   *     empty if there is no watchdog
   */
  public SystemdNotifier(Optional<String> socket, Optional<Duration> timeout) {
    this.socket = socket.filter(name -> name.startsWith("/") || name.startsWith("@"));
    this.watchdogTimeout = timeout;
  }

  /** Returns a notifier for the service manager that started this process, if there is one. */
  public static SystemdNotifier ofEnvironment() {
    Map<String, String> environment = System.getenv();
    return new SystemdNotifier(
        Optional.ofNullable(environment.get("NOTIFY_SOCKET")),
        watchdogTimeout(environment, ProcessHandle.current().pid()));
  }

  /** Reads the watchdog timeout from the environment, as {@code sd_watchdog_enabled(3)} does. */
  static Optional<Duration> watchdogTimeout(Map<String, String> environment, long pid) {
    String watchdogPid = environment.getOrDefault("WATCHDOG_PID", Long.toString(pid));
    return Optional.ofNullable(environment.get("WATCHDOG_USEC"))
        .filter(_ -> watchdogPid.equals(Long.toString(pid)))
        .map(Longs::tryParse)
        .filter(micros -> micros > 0)
        .map(micros -> Duration.of(micros, ChronoUnit.MICROS));
  }

  /**
   * Reports that this process is ready to serve.
   *
   * @param status a human-readable status
   */
  public void notifyReady(String status) {
    notifySystemd("READY=1\nSTATUS=" + TerminalTextEscaper.escape(status));
  }

  /**
   * Starts sending watchdog notifications, which continue as long as this process's timer and
   * threads are working. Does nothing if the service manager has no watchdog.
   */
  public void startWatchdog(Env env) {
    watchdogTimeout.ifPresent(timeout -> {
      Future<?> _ =
          env.repeat(
              "answer the service manager's watchdog",
              timeout.dividedBy(3),
              () -> notifySystemd("WATCHDOG=1"));
    });
  }

  /** Reports that this process is stopping, and extends the stop timeout once. */
  public void notifyStopping() {
    notifySystemd("STOPPING=1\n" + EXTEND_TIMEOUT);
  }

  /**
   * Extends the stop timeout periodically, until the returned future is cancelled. The service
   * manager kills a stopping process unless the process keeps extending the timeout; see {@code
   * systemd.service(5)}.
   *
   * @param isMakingProgress returns whether the shutdown is making progress; checked before each
   *     extension, so that a hung process is still killed
   */
  public Future<?> extendStopTimeout(Duration interval, BooleanSupplier isMakingProgress, Env env) {
    return env.repeat(
        "extend the stop timeout",
        interval,
        () -> {
          if (isMakingProgress.getAsBoolean()) {
            notifySystemd(EXTEND_TIMEOUT);
          }
        });
  }

  private void notifySystemd(String text) {
    socket.ifPresent(name -> {
      if (!Datagram.send(name, text.getBytes(UTF_8))) {
        LOG.log(Level.WARNING, "cannot send {1} to the service manager at {0}", name, text);
      }
    });
  }

  /**
   * Calls into the C library. This class is loaded only if there is a service manager to notify.
   */
  @SuppressWarnings("restricted") // Calling C is the purpose of this class.
  private static final class Datagram {
    private static final int AF_UNIX = 1;
    private static final int SOCK_DGRAM = 2;
    private static final int SOCK_CLOEXEC = 0x80000;
    private static final int MSG_NOSIGNAL = 0x4000;

    private static final ValueLayout.OfInt INT = ValueLayout.JAVA_INT;
    private static final MethodHandle SOCKET =
        downcall("socket", FunctionDescriptor.of(INT, INT, INT, INT));
    private static final MethodHandle SENDTO =
        downcall(
            "sendto",
            FunctionDescriptor.of(
                ValueLayout.JAVA_LONG,
                INT,
                ValueLayout.ADDRESS,
                ValueLayout.JAVA_LONG,
                INT,
                ValueLayout.ADDRESS,
                INT));
    private static final MethodHandle CLOSE = downcall("close", FunctionDescriptor.of(INT, INT));

    private static MethodHandle downcall(String name, FunctionDescriptor type) {
      Linker linker = Linker.nativeLinker();
      return linker.downcallHandle(linker.defaultLookup().findOrThrow(name), type);
    }

    /** Sends a datagram and returns whether that succeeded. */
    static boolean send(String name, byte[] text) {
      byte[] path = name.getBytes(UTF_8);
      if (path.length > MAX_NAME_BYTES) {
        return false;
      }
      try (Arena arena = Arena.ofConfined()) {
        int fd = (int) SOCKET.invokeExact(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        if (fd < 0) {
          return false;
        }
        MemorySegment address = address(arena, path);
        MemorySegment bytes = arena.allocateFrom(ValueLayout.JAVA_BYTE, text);
        long sent =
            (long)
                SENDTO.invokeExact(
                    fd, bytes, (long) text.length, MSG_NOSIGNAL, address, (int) address.byteSize());
        int _ = (int) CLOSE.invokeExact(fd);
        return sent == text.length;
      } catch (Throwable e) {
        Throwables.throwIfUnchecked(e);
        throw new IllegalStateException(e); // The calls declare no checked exceptions.
      }
    }

    /**
     * Builds the {@code sockaddr_un} for a socket name. The name is not NUL-terminated, because the
     * address length determines where an abstract socket name ends.
     */
    private static MemorySegment address(Arena arena, byte[] path) {
      MemorySegment address = arena.allocate(Short.BYTES + path.length);
      address.set(ValueLayout.JAVA_SHORT, 0, (short) AF_UNIX);
      MemorySegment.copy(path, 0, address, ValueLayout.JAVA_BYTE, Short.BYTES, path.length);
      if (path[0] == '@') {
        address.set(ValueLayout.JAVA_BYTE, Short.BYTES, (byte) 0);
      }
      return address;
    }
  }
}
