// The tab "Routes": subnet routers, services and exit nodes.

import { exitCards } from "./exits.js";
import { shareCards } from "./shares.js";

export function showNetworks(context) {
  const halves = [shareCards(context), exitCards(context)];
  return {
    parts: halves.flatMap((half) => half.parts),
    refresh: () => Promise.all(halves.map((half) => half.refresh())),
  };
}
