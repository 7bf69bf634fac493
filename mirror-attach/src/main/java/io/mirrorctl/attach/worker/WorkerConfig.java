package io.mirrorctl.attach.worker;

import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.SharedAccess;
import java.io.IOException;
import java.io.StringReader;
import java.io.StringWriter;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/**
 * The settings that all workers of one attachment share.
 *
 * @param sharing the settings of a shared attachment, or empty for an exclusive one
 * @param description the array's export description, which contains its UUID
 * @param fuse whether the kernel speaks FUSE rather than NBD
 * @param log the path of the {@link RequestLog}; a worker that receives the log's descriptor
 *     ignores it
 */
public record WorkerConfig(
    List<NbdUri> nodes,
    NbdClientTls tls,
    ExclusiveClientAttachLock.Client client,
    Optional<SharedAccess> sharing,
    String description,
    AttachedDeviceGeometry geometry,
    boolean fuse,
    Path log) {

  /** Creates the log of a new attachment, which exists as long as the returned file is open. */
  public NativeFileDescriptor createLog() throws IOException {
    return sharing.isPresent()
        ? RequestLog.createShared(geometry.bytes(), sharing.get())
        : RequestLog.create(geometry.bytes());
  }

  /** Returns the array's UUID in the format of md, unless its node has reported none. */
  public Optional<String> arrayUuid() {
    return ArrayUuidVerifier.UUID_TEXT
        .matcher(description)
        .results()
        .map(found -> found.group(1))
        .findFirst();
  }

  /**
   * Returns whether the device shows a snapshot. The name of an array never contains an at sign.
   */
  public boolean isSnapshot() {
    return nodes.getFirst().export().contains("@");
  }

  /** Returns the settings in the format of {@link Properties}. */
  public String encode() throws IOException {
    var values = new Properties();
    values.setProperty(
        "nodes", nodes.stream().map(NbdUri::toString).collect(Collectors.joining("\n")));
    tls.authorities().ifPresent(file -> values.setProperty("tls-ca", file.toString()));
    tls.certificate().ifPresent(file -> values.setProperty("tls-cert", file.toString()));
    tls.key().ifPresent(file -> values.setProperty("tls-key", file.toString()));
    values.setProperty("tls-verify-hostname", Boolean.toString(tls.verifyHostname()));
    values.setProperty("client", client.id().toString());
    values.setProperty("host", client.name());
    sharing.ifPresent(access -> values.setProperty("io-timeout", access.ioTimeout().toString()));
    values.setProperty("description", description);
    values.setProperty("bytes", Long.toString(geometry.bytes()));
    values.setProperty("sector-bytes", Integer.toString(geometry.sectorBytes()));
    values.setProperty("discards", Boolean.toString(geometry.discards()));
    values.setProperty("fuse", Boolean.toString(fuse));
    values.setProperty("log", log.toString());
    var text = new StringWriter();
    values.store(text, null);
    return text.toString();
  }

  /** Parses the result of {@link #encode}. */
  public static WorkerConfig decode(String text) throws IOException {
    var values = new Properties();
    values.load(new StringReader(text));
    Function<String, Optional<Path>> file =
        key -> Optional.ofNullable(values.getProperty(key)).map(Path::of);
    Predicate<String> flag = key -> Boolean.parseBoolean(values.getProperty(key));
    return new WorkerConfig(
        values.getProperty("nodes").lines().map(NbdUri::parse).toList(),
        new NbdClientTls(
            file.apply("tls-ca"),
            file.apply("tls-cert"),
            file.apply("tls-key"),
            flag.test("tls-verify-hostname")),
        new ExclusiveClientAttachLock.Client(
            UUID.fromString(values.getProperty("client")), values.getProperty("host")),
        Optional.ofNullable(values.getProperty("io-timeout"))
            .map(timeout -> new SharedAccess(Duration.parse(timeout))),
        values.getProperty("description"),
        new AttachedDeviceGeometry(
            Long.parseLong(values.getProperty("bytes")),
            Integer.parseInt(values.getProperty("sector-bytes")),
            flag.test("discards")),
        flag.test("fuse"),
        Path.of(values.getProperty("log")));
  }
}
