package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.IOException;
import java.io.StringReader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.regex.Pattern;

/**
 * A check of whether every port of an {@link EnsembleMember} requires a certificate. The quorum,
 * election and observer ports share their settings, and the admin server never runs.
 */
public final class EnsemblePorts {
  private static final Pattern SERVER_WITH_CLIENT_PORT =
      Pattern.compile("server\\.\\d+=.*;\\s*[^;\\s].*");

  private final Properties file = new Properties();
  private final List<String> remedies = new ArrayList<>();

  private EnsemblePorts() {}

  /**
   * Returns the changes that a {@code zoo.cfg} needs before all ports require a certificate of an
   * authority that it names. The list is empty if they already do.
   */
  public static List<String> missingProtections(Path config) throws IOException {
    var ports = new EnsemblePorts();
    ports.file.load(new StringReader(SizeLimitedFileIo.readPlainText(config)));
    ports.checkClientPorts();
    ports.checkQuorumPorts();
    return List.copyOf(ports.remedies);
  }

  private void checkClientPorts() {
    if (!file.getProperty("clientPort", "0").strip().equals("0")) {
      remedies.add("replace clientPort with secureClientPort");
    }
    if (file.stringPropertyNames().stream()
        .map(key -> key + "=" + file.getProperty(key))
        .anyMatch(SERVER_WITH_CLIENT_PORT.asMatchPredicate())) {
      remedies.add("remove the client ports from the server lines");
    }
    checkCertificates("ssl.");
  }

  private void checkQuorumPorts() {
    if (!Boolean.parseBoolean(file.getProperty("sslQuorum", "").strip())) {
      remedies.add("set sslQuorum=true");
    }
    if (Boolean.parseBoolean(file.getProperty("portUnification", "").strip())) {
      remedies.add("remove portUnification");
    }
    checkCertificates("ssl.quorum.");
  }

  private void checkCertificates(String prefix) {
    // Without a trust store, any certificate of a public authority would be accepted.
    for (String store : List.of("keyStore", "trustStore")) {
      if (setting(prefix + store + ".location", "").isEmpty()) {
        remedies.add("set %s%s.location".formatted(prefix, store));
      }
    }
    if (!setting(prefix + "clientAuth", "need").equalsIgnoreCase("need")) {
      remedies.add("set %sclientAuth=need".formatted(prefix));
    }
  }

  /** Returns a setting that ZooKeeper takes from the JVM's options if the file lacks it. */
  private String setting(String key, String defaultValue) {
    return file.getProperty(key, System.getProperty("zookeeper." + key, defaultValue)).strip();
  }
}
