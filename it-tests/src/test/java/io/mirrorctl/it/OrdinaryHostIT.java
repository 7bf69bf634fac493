package io.mirrorctl.it;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.block.HostPrerequisites;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Runs commands with the addresses, files and libraries that ordinary hosts have. */
@Tag("slow")
class OrdinaryHostIT {
  private static final String PREAMBLE =
      """
      set -e
      ip link set lo up
      ip link add eth0 up type veth peer name eth1
      ip link set eth1 up
      serve() {
        "$@" >server.log 2>&1 &
        trap "kill $!; wait" EXIT
        until grep -qs ^ready server.log; do kill -0 $!; sleep 0.1; done
      }
      """;

  @TempDir Path directory;

  @BeforeAll
  static void requireRoot() {
    HostPrerequisites.requireRoot();
    HostPrerequisites.requirePrograms("ip", "unshare");
  }

  @ParameterizedTest
  @CsvSource({
    "192.0.2.2/24, 192.0.2.102/24, 192.0.2.2, 192.0.2.102",
    "192.0.2.2/24, 192.0.2.102/24 label eth0:1, 192.0.2.2, 192.0.2.102",
    "192.0.2.2/24, 192.0.2.102/24, 192.0.2.102, 192.0.2.2",
    "2001:db8::2/64 nodad, 2001:db8::102/64 nodad, [2001:db8::2], 2001:db8::102"
  })
  void aClientConnectsFromTheAddressThatTheServerAllows(
      String first, String second, String server, String allowed) {
    assertThat(createThroughServer(first, second, server, allowed).status()).isZero();
  }

  @Test
  void aClientWithoutAnAllowedAddressIsRejected() {
    Tool.Output create =
        createThroughServer("192.0.2.2/24", "192.0.2.102/24", "192.0.2.2", "192.0.2.3");

    assertThat(create.status()).isOne();
    assertThat(directory.resolve("server.log")).content().contains("192.0.2.2");
  }

  @Test
  void onlyLocalProgramsShareThePermissionOfTheServersAddress() {
    HostPrerequisites.requirePrograms("nbdinfo", "nsenter");

    Tool.Output sizes =
        onNewHost(
                """
                ip address add dev eth0 192.0.2.2/24
                ip address add dev eth0 192.0.2.102/24
                truncate -s 16M a
                serve "$@" serve-disk a --name a --nbd 192.0.2.102:10810 --allow 192.0.2.102 --insecure nbd
                nbdinfo --size nbd://192.0.2.102:10810/a
                unshare --net sh -ec "
                  nsenter --net --target $$ ip link set eth1 netns \\$\\$
                  ip link set eth1 up
                  ip address add dev eth1 192.0.2.3/24
                  nbdinfo --size nbd://192.0.2.102:10810/a || echo rejected"
                """)
            .run();

    assertThat(sizes.out().lines()).containsExactly("16777216", "rejected");
    assertThat(directory.resolve("server.log")).content().contains("192.0.2.3:");
  }

  private Tool.Output createThroughServer(
      String first, String second, String server, String allowed) {
    return onNewHost(
            """
            ip address add dev eth0 %1$s
            ip address add dev eth0 %2$s
            truncate -s 16M a b
            serve "$@" serve-disk a --name a --nbd '%3$s:10810' --allow %4$s --insecure nbd
            "$@" create vol 'nbd://%3$s:10810/a' b
            """
                .formatted(first, second, server, allowed))
        .runUnchecked();
  }

  @Test
  void qemuConnectsWithTheKeyOfAHostWhoseNameIsMappedToLoopback() {
    HostPrerequisites.requirePrograms("qemu-img");

    Tool.Output info =
        onNewHost(
                """
                cp -a /etc etc
                rm -rf etc/mirrorctl etc/hosts etc/systemd/system
                printf '127.0.1.1 h1\\n192.0.2.2 h2\\n192.0.2.3 h3\\n' >etc/hosts
                mount --bind etc /etc
                mount -t tmpfs none /run
                mount -t tmpfs none /var/lib
                ip address add dev eth0 192.0.2.1/24
                "$@" setup --cluster lab --tls --hosts h1,h2,h3 >setup.log
                mkdir pki
                cp /etc/mirrorctl/cluster-ca.pem pki/ca-cert.pem
                cp /etc/mirrorctl/host.pem pki/client-cert.pem
                cp /etc/mirrorctl/host.pem pki/client-key.pem
                truncate -s 16M a
                serve "$@" serve-disk a --name a --nbd 192.0.2.1:10810 --tls-client-certs \\
                  --tls-ca pki/ca-cert.pem --tls-cert pki/client-cert.pem --tls-key pki/client-key.pem
                qemu-img info --object tls-creds-x509,id=t,endpoint=client,dir=pki \\
                  --image-opts driver=nbd,host=192.0.2.1,port=10810,export=a,tls-creds=t
                """)
            .run();

    assertThat(info.out()).contains("16777216");
  }

  @Test
  void aMemberThatSharesBlocksWithItsCopyKeepsItsSectorSize() {
    HostPrerequisites.requirePrograms("mkfs.xfs", "qemu-io");

    onNewHost(
            """
            truncate -s 320M image
            mkfs.xfs -q image
            mkdir xfs
            mount -o loop image xfs
            truncate -s 16M xfs/a
            qemu-io -f raw xfs/a -c 'write -P 1 0 1M'
            cp --reflink=always xfs/a xfs/copy
            serve "$@" serve-disk xfs/a --force --name a --nbd unix:a.nbd
            nbdinfo nbd+unix:///a?socket=a.nbd | grep -x '.*block_size_minimum: 512'
            qemu-io -f raw nbd+unix:///a?socket=a.nbd -c 'write -P 2 512 512' -c 'write -f -P 3 8704 512' \\
              -c 'read -P 1 0 512' -c 'read -P 2 512 512' -c 'read -P 1 1024 7680' -c 'read -P 3 8704 512'
            qemu-io -r -f raw xfs/copy -c 'read -P 1 0 1M'
            """)
        .run();
  }

  /** Runs a script with its own mounts and network. Its arguments are the mirrorctl command. */
  private Tool onNewHost(String script) {
    List<String> command = new ArrayList<>(List.of("unshare", "--net"));
    command.addAll(Mounts.shellInNewNamespace(PREAMBLE + script));
    command.add("host");
    command.addAll(Jvm.mirrorctl());
    return Tool.of(command).directory(directory);
  }
}
