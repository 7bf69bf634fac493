package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.block.RefusedCalls;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.tiers.RepetitionsAfter;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Tests nodes on hosts that refuse Linux AIO, in whole or in part. */
@Tag("slow")
class WithoutAioIT {
  private static final long MEMBER_BYTES = 16 << 20;
  private static final int WRITERS = 4;
  private static final int MIN_WRITES = 100;

  @TempDir Path directory;

  private void awaitWrites(List<SequenceNumberWriter> writers) {
    List<Long> before = writers.stream().map(SequenceNumberWriter::count).toList();
    Awaitility.await()
        .atMost(TestTimeout.AFTER)
        .until(() -> {
          for (int i = 0; i < WRITERS; i++) {
            if (writers.get(i).count() < before.get(i) + MIN_WRITES) {
              return false;
            }
          }
          return true;
        });
  }

  /**
   * Returns the system calls that fail, each with the reason that operators see. The AIO self-test
   * uses the first two calls.
   */
  static Stream<Arguments> refusals() {
    return Stream.of(
            arguments(
                "io_setup=EPERM,io_submit=EPERM,io_getevents=EPERM",
                "io_setup: Operation not permitted"),
            arguments("io_getevents=EPERM", "io_getevents: Operation not permitted"),
            arguments("io_submit=EPERM", "io_submit: Operation not permitted"),
            arguments("io_setup=EAGAIN", "fs.aio-max-nr"),
            arguments(
                "io_setup=ENOSYS,io_submit=ENOSYS,io_getevents=ENOSYS",
                "io_setup: Function not implemented"))
        .limit(Seeds.isFullRun() ? Long.MAX_VALUE : 2);
  }

  @RepetitionsAfter(1)
  @ParameterizedTest
  @MethodSource("refusals")
  void requestsUseThreadsAndTheReasonIsReported(String refused, String why) throws Exception {
    List<String> program = new ArrayList<>(Jvm.running(RefusedCalls.class));
    program.addAll(List.of(refused, "io.mirrorctl.cli.Main"));
    List<Path> files =
        TestArrayCreator.create(directory, MEMBER_BYTES, 2, BitmapKind.INTERNAL, 65536);
    List<SequenceNumberWriter> writers = new ArrayList<>();
    try (var pulled = FuseFaultyFile.inFrontOf(files.get(1), directory.resolve("pulled"));
        var array =
            ServedArray.startWith(program, directory, List.of(files.get(0), pulled.path()));
        NbdDevice client = ClusterNodes.connect(array.node(), ServedArray.NAME)) {
      for (int i = 0; i < WRITERS; i++) {
        long part = (long) i * SequenceNumberWriter.BLOCKS * SequenceNumberWriter.BLOCK;
        writers.add(
            SequenceNumberWriter.start(ClusterNodes.connect(array.node(), ServedArray.NAME), part));
      }
      awaitWrites(writers);
      client.flush();
      assertThat(array.detail().state()).isNotEqualTo("degraded");
      pulled.unplug();
      awaitWrites(writers);
      client.flush();

      for (SequenceNumberWriter writer : writers) {
        assertThat(writer.stop()).isEmpty();
        writer.check(client);
        writer.close();
      }
      assertThat(array.member(pulled.path()).state()).isEqualTo("faulty");
      assertThat(array.node().log()).contains("uses threads", why);
      assertReasonReported(array, why);
    }
  }

  private static void assertReasonReported(ServedArray array, String why) throws Exception {
    Path socket = array.node().ready().socket();
    assertThat(MemberFiles.mirrorctl("status", "--socket", socket).run().out())
        .contains("disk I/O uses threads", why);
    JsonNode diskIo =
        JsonMapper.shared()
            .readTree(MemberFiles.mirrorctl("status", "--json", "--socket", socket).run().out())
            .get("diskIo");
    assertThat(diskIo.get("by").asString()).isEqualTo("threads");
    assertThat(diskIo.get("reason").asString()).contains(why);
    assertThat(array.detail().notices())
        .anySatisfy(notice -> assertThat(notice).contains("disk I/O uses threads", why));
  }
}
