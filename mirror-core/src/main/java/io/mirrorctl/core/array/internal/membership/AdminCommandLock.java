package io.mirrorctl.core.array.internal.membership;

import io.mirrorctl.core.array.internal.member.IoTask;
import java.io.IOException;
import java.util.concurrent.locks.ReentrantLock;

/**
 * A lock that serializes the operator's commands that change an array's disks, size or checksums.
 */
public final class AdminCommandLock {
  private final ReentrantLock lock = new ReentrantLock();

  /** Runs a command while no other thread runs one. */
  public void run(IoTask command) throws IOException {
    lock.lock();
    try {
      command.run();
    } finally {
      lock.unlock();
    }
  }
}
