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
  private static final int LEAST = 15_000;
  private static final int PROCESSES = 64;
  private static final int EACH = 256;

  /**
   * A socket that stays open for the lifetime of this process, and reserves the ports that follow
   * it.
   */
  private static final ServerSocket GUARD = guard();

  private static int given;

  private FreePorts() {}

  private static ServerSocket guard() {
    long first = ProcessHandle.current().pid();
    for (int tries = 0; tries < PROCESSES; tries++) {
      int port = LEAST + EACH * (int) ((first + tries) % PROCESSES);
      try {
        return new ServerSocket(port, 1, InetAddress.getLoopbackAddress());
      } catch (IOException _) {
        // Another process has reserved this range.
      }
    }
    throw new IllegalStateException("other processes have all ports from %d on".formatted(LEAST));
  }

  /** Returns a free port that has not been returned recently. */
  public static synchronized int next() {
    int first = GUARD.getLocalPort() + 1;
    for (int tries = 1; tries < EACH; tries++) {
      int port = first + given++ % (EACH - 1);
      try (var _ = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
        return port;
      } catch (IOException _) {
        // The port is in use.
      }
    }
    throw new IllegalStateException("no free port from %d on".formatted(first));
  }
}
