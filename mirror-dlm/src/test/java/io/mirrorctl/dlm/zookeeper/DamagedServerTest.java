package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.io.IOException;
import java.net.BindException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.SocketTimeoutException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/**
 * Tests the schedule in which a server that has lost data could elect a stale one. Server 1 has
 * missed a write that servers 2 and 3 have acknowledged. Server 2 then loses that write, and starts
 * together with server 1 while server 3 is down.
 */
@Tag("slow")
class DamagedServerTest {
  @TempDir Path directory;
  private MemberEnsemble ensemble;
  private Path setAside;

  @BeforeEach
  void leaveServerOneBehind() throws Exception {
    ensemble = new MemberEnsemble(directory);
    setAside = ensemble.home(2).resolve("version-2.damaged-1");
    ensemble.start(2, 3);
    ensemble.awaitServing();
    ensemble.start(1);
    ensemble.create(1, "/old");
    ensemble.stop(1);
    ensemble.create(2, "/acknowledged");
    ensemble.stop(2, 3);
  }

  @AfterEach
  void stop() {
    ensemble.close();
  }

  private Path truncateLog() throws IOException {
    Path log = MemberEnsemble.files(ensemble.data(2), "log").getLast();
    MemberEnsemble.truncate(log, 20);
    return log;
  }

  private void assertNoElection() throws IOException {
    ensemble.start(1, 2);
    await()
        .until(() ->
            ensemble.member(1).isServing()
                || ensemble.member(2).isAbstaining()
                || ensemble.status(2).fault().equals(Optional.of(StorageFault.DAMAGED)));
    assertThat(ensemble.member(1).isServing()).as("the stale server was elected").isFalse();
  }

  private void assertRepairedByServerThree() throws Exception {
    ensemble.start(3);
    assertThat(ensemble.children(2)).contains("old", "acknowledged");
    assertThat(ensemble.data(2).resolve(ServerDataDirectory.COPYING)).doesNotExist();
  }

  @Test
  void aTruncatedLogIsKeptUntilTheOthersHaveCommittedAWrite() throws Exception {
    Path log = truncateLog();
    assertNoElection();
    awaitFailedAttempts();
    assertThat(setAside).as("data that was set aside too early").doesNotExist();

    assertRepairedByServerThree();
    assertThat(setAside.resolve(log.getFileName())).hasSize(20);
    ensemble.awaitServing();
    ensemble.stop(3);
    ensemble.create(2, "/votes-again");
  }

  /** Hangs up on server 2 in the place of server 3, until a second attempt shows a failed first. */
  private void awaitFailedAttempts() throws IOException {
    try (var port = new ServerSocket(ensemble.quorumPort(3), 1, InetAddress.getLoopbackAddress())) {
      port.setSoTimeout(100);
      int attempts = 0;
      while (attempts < 2 && !Files.exists(setAside)) {
        try (var _ = port.accept()) {
          attempts++;
        } catch (SocketTimeoutException _) {
          // Check the directory again.
        }
      }
    }
  }

  @Test
  void aRetiredServerDoesNotVoteWithItsOldData() throws Exception {
    MemberEnsemble.copy(ensemble.data(1), ensemble.data(2));
    new ServerDataDirectory(ensemble.home(2), ensemble.home(2)).markOutdated();
    assertNoElection();
    assertRepairedByServerThree();
    assertThat(setAside).isNotEmptyDirectory();
  }

  @Test
  void anUnfinishedCopyDoesNotVoteAfterARestart() throws Exception {
    Path _ = new ServerDataDirectory(ensemble.home(2), ensemble.home(2)).setAside();
    // Only an older part of the copy has survived a power failure.
    for (Path file : ServerDataDirectory.filesIn(ensemble.data(1))) {
      Files.copy(file, ensemble.data(2).resolve(file.getFileName()));
    }
    assertNoElection();
    await()
        .during(Duration.ofSeconds(1))
        .failFast(ensemble.member(1)::isServing)
        .until(ensemble.member(2)::isAbstaining);
    assertRepairedByServerThree();
  }

  @Test
  void aUsedPortIsAFailureThatMovesNothing() throws Exception {
    Path _ = truncateLog();
    ensemble.start(1, 3);
    try (var _ = new ServerSocket(ensemble.clientPort(2), 1, InetAddress.getLoopbackAddress())) {
      ensemble.start(2);
      assertThatThrownBy(ensemble.member(2).stopped()::join)
          .hasRootCauseInstanceOf(BindException.class);
    }
    assertThat(setAside).doesNotExist();
  }
}
