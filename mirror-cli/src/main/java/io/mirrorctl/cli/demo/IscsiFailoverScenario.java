package io.mirrorctl.cli.demo;

import static io.mirrorctl.cli.demo.DemoSteps.require;
import static io.mirrorctl.cli.demo.DemoSteps.seconds;

import io.mirrorctl.cli.output.CommandOutputReport;
import io.mirrorctl.core.env.ByteSize;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.targets.GeneratedSecret;
import io.mirrorctl.node.targets.IscsiTargetMultipathMode;
import io.mirrorctl.node.targets.TargetChangeRequest;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicLong;

/**
 * The iSCSI failover demo. Two nodes serve the mirror as one disk with two paths, and the disk
 * survives the loss of one node.
 */
final class IscsiFailoverScenario {
  private static final String TARGET = "iqn.2026-01.com.example:demo";
  private static final String INITIATOR = "iqn.2026-01.com.example:demo-writer";

  private final DemoInputFile input;
  private final DemoSteps steps;
  private final Env env;
  private final List<InetSocketAddress> portals = new ArrayList<>();
  private final AtomicLong longestWrite = new AtomicLong();
  private final AtomicLong acknowledged = new AtomicLong();
  private final AtomicLong unacknowledged = new AtomicLong();

  IscsiFailoverScenario(DemoInputFile input, DemoSteps steps) {
    this.input = input;
    this.steps = steps;
    this.env = steps.env();
  }

  CommandOutputReport run() throws IOException, InterruptedException {
    steps.createDisks(input.bytes());
    steps.startNodes(_ -> List.of("--iscsi", allocatePortal()), true);
    createTarget();
    GeneratedSecret chap =
        steps.first().client().call(new NodeRequest.ChapSecret(TARGET, INITIATOR, false));
    String sha256;
    try (DemoMultipathClient disk =
        DemoMultipathClient.connect(portals, TARGET, INITIATOR, chap, env)) {
      steps.printStep(
          "Both nodes serve the mirror as one iSCSI disk: n1 at %s and n2 at %s. An"
              + " initiator has logged in to both.",
          text(portals.getFirst()), text(portals.getLast()));
      write(disk);
      sha256 = compare(disk);
    }
    long takeover = steps.awaitTakeover();
    steps.awaitEqualDisks();
    steps.stopAndVerify();
    return CommandOutputReport.builder()
        .data("bytes", input.bytes())
        .data("sha256", sha256)
        .data("acknowledgedBytes", acknowledged.get())
        .data("unansweredBytes", unacknowledged.get())
        .data("longestWriteMillis", longestWrite.get())
        .data("takeoverMillis", takeover)
        .build();
  }

  /**
   * Returns a free port at a random loopback address. The node does not open the port until an
   * iSCSI target exists. The random address makes it unlikely that another process takes the port
   * in the meantime.
   */
  private String allocatePortal() throws IOException {
    byte[] address = {127, randomOctet(), randomOctet(), randomOctet()};
    try (var free = new ServerSocket(0, 1, InetAddress.getByAddress(address))) {
      portals.add(new InetSocketAddress(free.getInetAddress(), free.getLocalPort()));
    }
    return text(portals.getLast());
  }

  private byte randomOctet() {
    return (byte) env.random().nextInt(1, 255);
  }

  private static String text(InetSocketAddress portal) {
    return "%s:%d".formatted(portal.getAddress().getHostAddress(), portal.getPort());
  }

  private void createTarget() throws IOException, InterruptedException {
    change(new TargetChangeRequest.Create(TARGET, Optional.of(IscsiTargetMultipathMode.BALANCED)));
    change(
        TargetChangeRequest.Map.builder(TARGET, DemoSteps.ARRAY)
            .lun(0)
            .blockSize(DemoInitiator.BLOCK)
            .build());
    change(new TargetChangeRequest.Allow(TARGET, INITIATOR));
  }

  private void change(TargetChangeRequest change) throws IOException, InterruptedException {
    steps.first().client().call(new NodeRequest.ChangeTarget(change));
  }

  private void write(DemoMultipathClient disk) throws IOException {
    var writer = new DemoDataWriter(input, input.bytes(), env);
    writer.writeRemaining(
        (offset, from) -> {
          long start = env.millis();
          disk.write(offset, from);
          longestWrite.accumulateAndGet(env.millis() - start, Math::max);
        },
        input.bytes() / 10 * (3 + env.random().nextInt(5)),
        () -> {
          acknowledged.set(writer.acknowledgedBytes());
          unacknowledged.set(writer.unacknowledgedBytes());
          steps.killFirst();
          steps.printStep(
              "The initiator writes %s of %s over both paths. The demo kills n1 with SIGKILL"
                  + " in mid-write, with %s acknowledged and %s in flight.",
              ByteSize.format(input.bytes()),
              input.path(),
              ByteSize.format(acknowledged.get()),
              ByteSize.format(unacknowledged.get()));
        });
    steps.printStep(
        "The initiator continued through n2, and every write succeeded. The slowest"
            + " write took %s.",
        seconds(longestWrite.get()));
  }

  private String compare(DemoMultipathClient disk) throws IOException {
    String expected = input.sha256(input.bytes());
    DemoDataSource source = disk::read;
    String found = source.sha256(input.bytes());
    require(
        found.equals(expected),
        "the data read through n2 has SHA-256 %s instead of %s",
        found,
        expected);
    steps.printStep(
        "n2 returns every acknowledged block, whichever node wrote it. The SHA-256"
            + " matches the input: %s.",
        expected);
    return expected;
  }
}
