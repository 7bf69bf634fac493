package io.mirrorctl.dlm.member;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;

/**
 * A cluster member in a separate process that can be paused and killed. It prints its
 * notifications, its lease renewals, and any I/O that follows a gap. A dedicated thread repeatedly
 * checks the lease and simulates a write whenever the lease is valid.
 */
public final class MemberProcess {
  private static final long GAP_MILLIS = 1_000;

  private MemberProcess() {}

  /** Arguments: servers, root, node, clock period, send and receive multiple. */
  public static void main(String[] arguments) throws IOException {
    var heartbeat =
        new Heartbeat(
            Integer.parseInt(arguments[3]),
            Integer.parseInt(arguments[4]),
            Integer.parseInt(arguments[5]));
    var member =
        new RealMember(
            arguments[0],
            arguments[1],
            Integer.parseInt(arguments[2]),
            heartbeat,
            MemberProcess::print);
    JoinResult result = member.join();
    print("join " + result.status() + " " + result.text());
    Thread.ofPlatform().daemon(true).start(() -> write(member));
    Thread.ofPlatform().daemon(true).start(() -> watchRenewals(member.membership().lease()));
    var commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
    for (String command = commands.readLine(); command != null; command = commands.readLine()) {
      if (command.equals("leave")) {
        print("answer " + RealMember.awaitResult(member.membership().leave()).status());
      }
    }
  }

  private static synchronized void print(String what) {
    System.out.println("> " + what);
  }

  private static void write(RealMember member) {
    long last = System.currentTimeMillis();
    while (true) {
      long before = System.currentTimeMillis();
      boolean may = member.mayWrite();
      long after = System.currentTimeMillis();
      // A lease cannot protect against a pause between the check and the write.
      if (may && after - before < GAP_MILLIS / 2) {
        if (after - last > GAP_MILLIS) {
          print("wrote after a gap of " + (after - last));
        }
        last = after;
      }
      sleepBriefly();
    }
  }

  private static void watchRenewals(Lease lease) {
    long known = 0;
    while (true) {
      Duration left = lease.remaining();
      long sent = System.currentTimeMillis() + left.toMillis() - lease.length().toMillis();
      if (left.isPositive() && sent - known > 100) {
        known = sent;
        print("renewed " + sent);
      }
      sleepBriefly();
    }
  }

  private static void sleepBriefly() {
    try {
      Thread.sleep(1);
    } catch (InterruptedException e) {
      throw new AssertionError(e);
    }
  }
}
