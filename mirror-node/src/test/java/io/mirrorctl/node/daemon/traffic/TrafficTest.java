package io.mirrorctl.node.daemon.traffic;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.within;

import com.google.common.base.Ticker;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimDisk;
import io.mirrorctl.node.daemon.ClusterTraffic;
import io.mirrorctl.node.daemon.IoRates;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import io.mirrorctl.node.daemon.meter.MeteredDevice;
import io.mirrorctl.node.daemon.traffic.TrafficReport.Subscription;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;

/** Tests how requests become rates, and how the rates of several nodes are combined. */
class TrafficTest {
  private static final UUID VOLUME = new UUID(0, 1);

  private static TrafficSample writing(long millis, float writes, float latency) {
    return new TrafficSample(
        millis,
        Map.of(VOLUME, new IoRates(0, writes, 0, 0, 4096 * writes, 0, writes * latency, 0, 0)));
  }

  private static TrafficSample idle(long millis) {
    return new TrafficSample(millis, Map.of());
  }

  private static TrafficReport report(long millis, TrafficSample... samples) {
    return new TrafficReport(Map.of(), millis, Map.of(), List.of(samples));
  }

  @Test
  void aSampleHasTheRatesSinceThePreviousOne() throws IOException {
    var nanos = new AtomicLong();
    Ticker ticker =
        new Ticker() {
          @Override
          public long read() {
            return nanos.get();
          }
        };
    var disk = new SimDisk("disk", 1 << 20);
    disk.setHook(_ -> nanos.addAndGet(250_000_000));
    var clients = new MeteredDevice(disk, ticker);
    var member = new MeteredDevice(disk, ticker);
    var pool = new UUID(0, 2);
    Map<MeteredDevice, Optional<UUID>> members = Map.of(member, Optional.of(pool));
    var volume = List.of(new TrafficSampler.Source(VOLUME, clients, false, members));
    var sampler = new TrafficSampler(0);
    member.write(0, ByteBuffer.allocate(65536), WriteOption.NONE);
    assertThat(sampler.sample(2000, volume).rates()).as("an idle volume").isEmpty();

    clients.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
    clients.write(0, ByteBuffer.allocate(4096), WriteOption.NONE);
    member.read(0, ByteBuffer.allocate(512));
    var oneRead = new IoRates(0.5f, 0, 0, 256, 0, 0.125f, 0, 0, 0);
    assertThat(sampler.sample(4000, volume).rates())
        .isEqualTo(Map.of(VOLUME, new IoRates(0, 1, 0, 0, 4096, 0, 0.25f, 0, 0), pool, oneRead));

    member.read(0, ByteBuffer.allocate(512));
    var rebuilding = List.of(new TrafficSampler.Source(VOLUME, clients, true, members));
    assertThat(sampler.sample(6000, rebuilding).rates()).isEqualTo(Map.of(pool, oneRead));

    List<TrafficSample> during = new ArrayList<>();
    disk.setHook(_ -> during.add(sampler.sample(8000, volume)));
    clients.read(0, ByteBuffer.allocate(512));
    assertThat(during.getFirst().rates())
        .as("a request that hangs")
        .isEqualTo(Map.of(VOLUME, new IoRates(0, 0, 0, 0, 0, 0, 0, 0, 1)));
  }

  @Test
  void theHistoryOfAnIdleNodeDoesNotChange() {
    var history = new TrafficHistory();
    List.of(idle(0), writing(2000, 10, 0), idle(4000), idle(6000)).forEach(history::add);

    assertThat(history.samples()).containsExactly(writing(2000, 10, 0), idle(4000));
    assertThat(history.isOverdue(100_000)).isFalse();
    history.add(idle(400_000));
    assertThat(history.samples()).isEmpty();
  }

  @Test
  void theRatesOfANodeThatStopsReportingExpire() {
    var history = new TrafficHistory();
    TrafficReport last = report(-70_000, writing(-70_000, 10, 0));
    history.receive(last, 1000);
    history.receive(last, 7000);

    assertThat(history.at(7000)).containsKey(VOLUME);
    assertThat(history.isOverdue(7000)).isFalse();
    assertThat(history.at(7001)).isEmpty();
    assertThat(history.isOverdue(7001)).isTrue();
  }

  @Test
  void nodesWithDifferentClocksAreAddedUpAndTheirLatenciesAreWeighted() {
    var own = new TrafficHistory();
    own.add(writing(600_000, 100, 0.001f));
    var peer = new TrafficHistory();
    peer.receive(
        report(70_000, writing(6000, 60, 0), idle(12_000), writing(70_000, 300, 0.005f)), 600_000);

    var totals = new TrafficTotals(600_500);
    totals.addCurrent("n2", peer);
    totals.addCurrent("n1", own);
    totals.addPast(peer);
    totals.addPast(own);

    ClusterTraffic.Device volume = totals.of(VOLUME, "vol");
    assertThat(volume.nodes()).containsExactly("n1", "n2");
    assertThat(volume.rates().writes()).isEqualTo(400);
    assertThat(volume.rates().writeLatency()).hasValueCloseTo(0.004, within(1e-6));
    assertThat(volume.rates().readLatency()).isEmpty();
    assertThat(volume.history()).hasSize(50);
    assertThat(volume.history().subList(37, 40))
        .as("a minute ago")
        .extracting(IoRates::writes)
        .containsExactly(0f, 60f, 0f);
    assertThat(volume.history().getLast().writes()).isCloseTo(400, within(0.01f));
    assertThat(totals.of(new UUID(0, 2), "idle").history()).isEmpty();
  }

  @Test
  void aLargeReportLosesItsOldestSamples() {
    Map<UUID, IoRates> rates = new HashMap<>();
    LongStream.range(0, 100).forEach(i -> rates.put(new UUID(0, i), IoRates.IDLE));
    List<TrafficSample> samples =
        LongStream.range(0, 150).mapToObj(i -> new TrafficSample(i, rates)).toList();

    TrafficReport report = new TrafficReport(Map.of(), 0, Map.of(), samples).shortened();

    assertThat(VersionedJsonCodec.encode(report).length()).isLessThan(TrafficReport.MAX_BYTES);
    assertThat(report.samples()).hasSizeGreaterThan(3).endsWith(samples.getLast());
  }

  @Test
  void theFormatOfAReportIsPinned() throws IOException {
    String json =
        """
        {"version":1,"viewers":{"7":{"since":5}},"millis":9,"arrays":{"%s":"vol"},"later":1,
         "samples":[{"millis":8,"rates":{"%s":[0,2,0,0,8192,0,1,0,0]}}]}
        """
            .formatted(VOLUME, VOLUME);

    assertThat(VersionedJsonCodec.decode(json, TrafficReport.class))
        .isEqualTo(
            new TrafficReport(
                Map.of(7L, new Subscription(5)),
                9,
                Map.of(VOLUME, "vol"),
                List.of(writing(8, 2, 0.5f))));
  }
}
