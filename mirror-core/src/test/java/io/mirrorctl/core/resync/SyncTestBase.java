package io.mirrorctl.core.resync;

import static io.mirrorctl.core.array.ArrayRig.assemble;
import static io.mirrorctl.core.array.ArrayRig.bytes;
import static io.mirrorctl.core.array.ArrayRig.dataStart;
import static io.mirrorctl.core.array.ArrayRig.reopen;
import static io.mirrorctl.core.array.ArrayRig.write;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.LocalMirror;
import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.core.array.ArrayEvent;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Set;
import java.util.concurrent.Callable;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * The base class of the resync and check tests. The errors that these tests inject are not logged.
 */
@ExtendWith(SuppressLogging.class)
abstract class SyncTestBase {
  static final int MIB = 1 << 20;

  /** Marks all chunks that contain these bytes as dirty, and makes the members differ there. */
  static List<SimDisk> crashWithDirtyChunks(List<SimDisk> disks, long offset, int length)
      throws Exception {
    LocalMirror mirror = assemble(disks);
    write(mirror, offset, 7, length);
    mirror.flush();
    disks.forEach(disk -> disk.crashProcess(new java.util.Random(1)));
    assertThatThrownBy(mirror::close).isInstanceOf(IOException.class);
    List<SimDisk> after = reopen(disks);
    after.get(1).corrupt(dataStart(after.get(1)) + offset + 512, bytes(9, 512));
    return after;
  }

  /** Returns the number of passes that have ended with an outcome that has this prefix. */
  static long countFinishedPasses(List<ArrayEvent> events, String outcome) {
    synchronized (events) {
      return events.stream()
          .filter(e ->
              e instanceof ArrayEvent.SyncFinished finished
                  && finished.outcome().startsWith(outcome))
          .count();
    }
  }

  /** Returns a cluster port whose permits to copy come from the given function. */
  static ClusterPort portWithPermits(Callable<ClusterPort.Permit> permitSource) {
    ClusterPort standalone = ClusterPort.singleNode();
    return (ClusterPort)
        Proxy.newProxyInstance(
            ClusterPort.class.getClassLoader(),
            new Class<?>[] {ClusterPort.class},
            (_, method, args) ->
                Set.of("beginResync", "beginCheck", "beginFill").contains(method.getName())
                    ? permitSource.call()
                    : method.invoke(standalone, args));
  }
}
