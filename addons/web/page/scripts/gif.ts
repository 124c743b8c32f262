// Encodes screenshots as a GIF with one palette, in which unchanged pixels are transparent.
import gifenc from "gifenc";
import { PNG } from "pngjs";

export interface Frame {
  png: Buffer;
  /** When it appears, in milliseconds. */
  at: number;
}

const COLORS = 127;
const SAMPLES = 12;
/** The disposal method that draws the next frame over this one. */
const KEEP = 1;

export function encodeGif(frames: Frame[], end: number): Uint8Array {
  const samples = frames.filter((_, index) => index % Math.ceil(frames.length / SAMPLES) === 0);
  const palette = gifenc.quantize(new Uint8Array(Buffer.concat(samples.map((frame) => PNG.sync.read(frame.png).data))), COLORS);
  const transparentIndex = palette.length;
  // gifenc's own mapping rounds colours to 16 bits, which makes flat areas differ from frame to frame.
  const nearest = new Map<number, number>();
  const indexOf = (rgb: number) => {
    const index = nearest.get(rgb) ?? gifenc.nearestColorIndex(palette, [rgb >> 16, (rgb >> 8) & 255, rgb & 255]);
    nearest.set(rgb, index);
    return index;
  };

  const gif = gifenc.GIFEncoder();
  let before: Uint8Array | undefined;
  for (const [number, frame] of frames.entries()) {
    const { width, height, data } = PNG.sync.read(frame.png);
    const pixels = new Uint8Array(width * height).map((_, pixel) => indexOf(data.readUInt32BE(pixel * 4) >>> 8));
    const changes = pixels.map((index, pixel) => (index === before?.[pixel] ? transparentIndex : index));
    gif.writeFrame(changes, width, height, {
      palette: before ? undefined : [...palette, [0, 0, 0]],
      // Browsers stretch a shorter delay to 100 ms.
      delay: Math.max(20, (frames[number + 1]?.at ?? end) - frame.at),
      transparent: before !== undefined,
      transparentIndex,
      dispose: KEEP,
    });
    before = pixels;
  }
  gif.finish();
  return gif.bytes();
}
