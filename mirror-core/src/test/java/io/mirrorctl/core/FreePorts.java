package io.mirrorctl.core;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;

/**
 * An allocator of loopback ports for servers whose port must be configured in advance. The ports
 * are below the kernel's ephemeral range, and each concurrent test process has its own range. No
 * other process therefore takes a port before its server starts, or while its server is down.
 */
public final class FreePorts {
  private static final int MIN_PORT = 15_000;
  private static final int MAX_PROCESSES = 64;
  private static final int PORTS_PER_PROCESS = 256;

  /**
   * A socket that stays open for the lifetime of this process, and reserves the ports that follow
   * it.
   */
  private static final ServerSocket GUARD = guard();

  private static int allocated;

  private FreePorts() {}

  private static ServerSocket guard() {
    long first = ProcessHandle.current().pid();
    for (int tries = 0; tries < MAX_PROCESSES; tries++) {
      int port = MIN_PORT + PORTS_PER_PROCESS * (int) ((first + tries) % MAX_PROCESSES);
      try {
        return new ServerSocket(port, 1, InetAddress.getLoopbackAddress());
      } catch (IOException _) {
        // Another process has reserved this range.
      }
    }
    throw new IllegalStateException(
        "other processes have all ports from %d on".formatted(MIN_PORT));
  }

  /** Returns a free port that has not been returned recently. */
  public static synchronized int next() {
    int first = GUARD.getLocalPort() + 1;
    for (int tries = 1; tries < PORTS_PER_PROCESS; tries++) {
      int port = first + allocated++ % (PORTS_PER_PROCESS - 1);
      try (var _ = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
        return port;
      } catch (IOException _) {
        // The port is in use.
      }
    }
    throw new IllegalStateException("no free port from %d on".formatted(first));
  }
}
