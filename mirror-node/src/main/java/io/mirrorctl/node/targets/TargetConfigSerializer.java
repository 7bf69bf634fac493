package io.mirrorctl.node.targets;

import java.util.LinkedHashMap;
import java.util.Map;

/** Converts a target to the keys and values of its entry in a configuration file. */
public final class TargetConfigSerializer {
  private TargetConfigSerializer() {}

  /** Returns the configuration entry for the target, omitting the options that are false. */
  public static Map<String, Object> of(WantedTarget target) {
    Map<String, Object> keys = new LinkedHashMap<>();
    keys.put("name", target.name());
    target.mode().ifPresent(mode -> keys.put("mode", mode.word()));
    target
        .mode()
        .filter(IscsiTargetMultipathMode.BALANCED::equals)
        .ifPresent(_ -> keys.put("balanced", true));
    keys.put("luns", target.luns().stream().map(TargetConfigSerializer::lun).toList());
    keys.put(
        "initiators", target.initiators().stream().map(TargetConfigSerializer::initiator).toList());
    return keys;
  }

  private static Map<String, Object> lun(TargetChangeRequest.Map lun) {
    Map<String, Object> keys = new LinkedHashMap<>();
    keys.put("array", lun.array());
    lun.lun().ifPresent(number -> keys.put("lun", number));
    lun.blockSize().ifPresent(bytes -> keys.put("block-size", bytes));
    lun.thin().ifPresent(thin -> keys.put(thin ? "thin" : "thick", true));
    keys.put("removable", lun.removable());
    keys.put("read-only", lun.readOnly());
    keys.put("shared-with-nbd", lun.sharedWithNbd());
    keys.put("atomic", lun.atomic());
    keys.put("force", lun.force());
    keys.values().removeIf(Boolean.FALSE::equals);
    return keys;
  }

  private static Object initiator(TargetChangeRequest.Allow initiator) {
    if (initiator.chap().isEmpty()) {
      return initiator.initiator();
    }
    Map<String, Object> keys = new LinkedHashMap<>();
    keys.put("name", initiator.initiator());
    putCredentials(keys, "chap", initiator.chap().get());
    initiator.mutual().ifPresent(credentials -> putCredentials(keys, "mutual", credentials));
    return keys;
  }

  private static void putCredentials(
      Map<String, Object> keys, String kind, TargetRecord.ChapCredential credentials) {
    keys.put(kind + "-user", credentials.user());
    keys.put(kind + "-secret-file", credentials.secretFile());
  }
}
