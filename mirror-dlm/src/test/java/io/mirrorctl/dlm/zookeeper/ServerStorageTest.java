package io.mirrorctl.dlm.zookeeper;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import io.mirrorctl.core.block.HostPrerequisites;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import org.apache.zookeeper.client.FourLetterWordMain;
import org.apache.zookeeper.server.quorum.Learner;
import org.apache.zookeeper.server.quorum.LearnerHandler;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Tests what clients learn about the disks and the settings of the servers. */
@Tag("slow")
class ServerStorageTest {
  @TempDir Path directory;

  private static void awaitFault(MemberEnsemble ensemble, int id, StorageFault fault) {
    await().until(() -> ensemble.status(id).equals(new ServerStatus(false, Optional.of(fault))));
  }

  private static void run(String... command) throws Exception {
    assertThat(new ProcessBuilder(command).start().waitFor()).isZero();
  }

  @Test
  void aServerReportsAFullOrReadOnlyFileSystemAndResumes() throws Exception {
    HostPrerequisites.requireRoot();
    var ensemble = new MemberEnsemble(directory);
    String home = Files.createDirectories(ensemble.home(1)).toString();
    run("mount", "-t", "tmpfs", "-o", "size=8m", "zookeeper", home);
    try (ensemble) {
      ensemble.start(2, 3);
      ensemble.awaitServing();
      ensemble.start(1);
      ensemble.create(1, "/before");
      Path filler = Path.of(home, "filler");
      try {
        Files.write(filler, new byte[8 << 20]);
      } catch (IOException _) {
        // The file system is full now.
      }
      String large = "/" + "x".repeat(1 << 16);
      ensemble.create(2, large);
      awaitFault(ensemble, 1, StorageFault.FULL);
      await().until(() -> !ensemble.member(1).isServing());

      Files.delete(filler);
      assertThat(ensemble.children(1)).contains("before", large.substring(1));

      ensemble.stop(1);
      Path configuration = ensemble.configure(1);
      await().untilAsserted(() -> run("mount", "-o", "remount,ro", home));
      EnsembleMember readOnly = EnsembleMember.start(configuration);
      try (readOnly) {
        awaitFault(ensemble, 1, StorageFault.UNWRITABLE);
        assertThat(FourLetterWordMain.send4LetterWord("127.0.0.1", ensemble.clientPort(1), "srvr"))
            .as("the response as earlier releases read it")
            .contains("not currently serving");
        run("mount", "-o", "remount,rw", home);
        await().until(() -> ensemble.status(1).equals(ServerStatus.SERVING));
      }
      readOnly.stopped().join();
    } finally {
      run("umount", "-l", home);
    }
  }

  @Test
  void aPowerFailureSoonAfterAnElectionLeavesNoDamage() throws Exception {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("mkfs.ext4", "xfs_io");
    HostPrerequisites.require(Files.exists(Path.of("/dev/loop-control")), "loop devices");
    var ensemble = new MemberEnsemble(directory);
    Path home = Files.createDirectories(ensemble.home(1));
    Path image = directory.resolve("image");
    MemberEnsemble.truncate(image, 32 << 20);
    run("mkfs.ext4", "-q", image.toString());
    run("mount", "-o", "loop", image.toString(), home.toString());
    try {
      try (ensemble) {
        ensemble.start(1, 2);
        ensemble.create(1, "/acknowledged");
      }
      // This discards everything that has not been flushed.
      run("xfs_io", "-x", "-c", "shutdown", home.toString());
      Path survivor = Files.copy(image, directory.resolve("survivor"));
      run("umount", "-l", home.toString());
      run("mount", "-o", "loop", survivor.toString(), home.toString());
      var data = new ServerDataDirectory(home, home);
      assertThat(data.hasJoined()).isTrue();
      assertThat(ServerDataCheck.findDamage(data)).isEmpty();
    } finally {
      run("umount", "-l", home.toString());
    }
  }

  @Test
  void aServerWhoseDiskHangsDoesNotCountAsServing() throws Exception {
    try (var ensemble = new MemberEnsemble(directory)) {
      ensemble.start(2, 3);
      ensemble.create(3, "/before");
      Path pipe = ensemble.hangDisk(3);
      try {
        awaitFault(ensemble, 3, StorageFault.HUNG);
        ensemble.create(2, "/the-server-keeps-its-role");
      } finally {
        ensemble.releaseDisk(3, pipe);
      }
      await().until(() -> ensemble.status(3).equals(ServerStatus.SERVING));
    }
  }

  @Test
  void anEnsembleAtStockSettingsFailsOverTooSlowlyForTheDefaultSession() throws Exception {
    try (var ensemble = new MemberEnsemble(directory, "tickTime=2000", "syncLimit=5")) {
      ensemble.start(2, 3);
      ensemble.awaitServing();
      ZooKeeperOptions options = ensemble.options();
      await()
          .untilAsserted(() ->
              assertThat(EnsembleProbe.failoverExceeding(Duration.ofSeconds(10), options))
                  .contains(Duration.ofSeconds(12)));
      assertThat(EnsembleProbe.failoverExceeding(Duration.ofSeconds(20), options)).isEmpty();
    }
  }

  @Test
  void socketsAreClosedAsynchronouslyWithoutAnyConfiguration() throws Exception {
    try (var ensemble = new MemberEnsemble(directory)) {
      ensemble.start(1);
      assertThat(System.getProperties())
          .containsEntry(Learner.LEARNER_CLOSE_SOCKET_ASYNC, "true")
          .containsEntry(LearnerHandler.LEADER_CLOSE_SOCKET_ASYNC, "true");
    }
  }
}
