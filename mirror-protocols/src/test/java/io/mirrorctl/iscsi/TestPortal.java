package io.mirrorctl.iscsi;

import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.StallTolerantClock;
import io.mirrorctl.net.Endpoint;
import io.mirrorctl.scsi.LogicalUnit;
import io.mirrorctl.scsi.LogicalUnitProperties;
import io.mirrorctl.scsi.Nexus;
import io.mirrorctl.scsi.ScsiTarget;
import io.mirrorctl.scsi.protocol.InitiatorPort;
import io.mirrorctl.scsi.state.LunRecordAccessor;
import io.mirrorctl.scsi.state.NoOpLunStore;
import java.io.Closeable;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.UnaryOperator;

/** A server with one target, whose LUN 0 is a device that the test supplies. */
final class TestPortal implements Closeable {
  static final String TARGET = "iqn.2026-01.test:disks";

  static final LogicalUnitProperties PROPERTIES =
      new LogicalUnitProperties(new UUID(1, 2), "data", 512, 4096, true, false, false);

  final IscsiServer server;

  /** The reasons why sessions were lost. */
  final BlockingQueue<String> lost = new LinkedBlockingQueue<>();

  private TestPortal(ScsiTarget target, UnaryOperator<IscsiConfig> changes, Env env)
      throws IOException {
    IscsiConfig config =
        IscsiConfig.on(new Endpoint.Tcp("127.0.0.1", 0))
            .withTimeouts(Duration.ofMinutes(1), Duration.ofMinutes(1), Duration.ofSeconds(20));
    server = IscsiServer.start(changes.apply(config), new OneTarget(target), _ -> {}, env);
  }

  static TestPortal of(BlockDevice device) {
    return of(device, config -> config, StallTolerantClock.env());
  }

  static TestPortal of(BlockDevice device, UnaryOperator<IscsiConfig> changes, Env env) {
    try {
      var target = new ScsiTarget(TARGET);
      target.map(0, new LogicalUnit(device, PROPERTIES, newState(env), env));
      return new TestPortal(target, changes, env);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Creates a server for the given target instead of one with a test device. */
  static TestPortal of(ScsiTarget target, Env env) {
    try {
      return new TestPortal(target, config -> config, env);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Returns the state of a new logical unit, which is not persisted. */
  static LunRecordAccessor newState(Env env) {
    try {
      return LunRecordAccessor.open(new NoOpLunStore(), 1, env);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  private final class OneTarget implements IscsiTargetLookup {
    private final ScsiTarget target;

    OneTarget(ScsiTarget target) {
      this.target = target;
    }

    @Override
    public List<Offer> offersFor(String initiator) {
      return List.of(
          new Offer(TARGET, 1, List.of(new PortalAddress(":3260", 1)), Optional.empty()));
    }

    @Override
    public Nexus connect(String name, InitiatorPort initiator, int group, Runnable end) {
      return target.connect(initiator, group);
    }

    @Override
    public void onSessionLost(String name, InitiatorPort initiator, String why) {
      lost.add(why);
    }
  }

  Endpoint address() {
    return server.addresses().getFirst();
  }

  @Override
  public void close() {
    try {
      server.close();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
