package io.mirrorctl.cli.command.array;

import static io.mirrorctl.cli.command.array.VolumeHosts.eventually;
import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.array.VolumeHosts.Host;
import io.mirrorctl.core.format.MdUuid;
import java.nio.file.Path;
import java.util.UUID;
import org.apache.zookeeper.CreateMode;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Puts the record of a deleted volume back into a real ZooKeeper, and follows the advice. */
@Tag("slow")
class RestoredDeletionTest {
  @TempDir Path directory;

  @Test
  void aDeletedVolumeStartsOnlyAfterItsAdoption() throws Exception {
    try (VolumeHosts hosts = VolumeHosts.cluster(directory)) {
      Host absent = hosts.start("h1", "p");
      Host informed = hosts.start("h2");
      absent.run(0, "create", "db", "--size=2M", "--members=1");
      absent.write("db", 7);
      UUID array = MdUuid.parse(absent.detail("db").uuid());
      informed.awaitCopiesIn("db", "h1:p");
      informed.run(0, "stop", "db");
      absent.stop();
      String path =
          hosts.entries().stream()
              .filter(one -> one.endsWith("/remembered/db"))
              .findAny()
              .orElseThrow();
      var client = hosts.client();
      try {
        byte[] backup = client.getData(path, false, null);
        var acl = client.getACL(path, null);
        informed.run(0, "delete", "db", "--force");
        eventually(() ->
            assertThat(hosts.files()).anyMatch(file -> file.matches(".*/deleted-files/.*json")));
        informed.stop();
        client.delete(path.replace("/db", "/_" + array), -1);
        client.create(path, backup, acl, CreateMode.PERSISTENT);
      } finally {
        client.close();
      }

      informed.start();
      absent.start();
      eventually(() -> assertThat(absent.run(1, "detail", "db").err()).contains("--uuid " + array));

      absent.run(0, "stop", "db", "--forget");
      absent.run(0, "assemble", "db", "--remember", "--uuid", array);
      eventually(() -> informed.assertContents("db", 7));
      eventually(
          () -> assertThat(hosts.files()).noneMatch(file -> file.contains("/deleted-files/")));
      assertThat(hosts.entries()).noneMatch(entry -> entry.contains("/deleted-files/"));
    }
  }
}
